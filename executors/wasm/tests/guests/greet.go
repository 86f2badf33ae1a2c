// Writes its argument and $GREETING to /data/out, and exits with code 3.
package main

import "os"

func main() {
	done := make(chan error)
	go func() {
		done <- os.WriteFile("/data/out", []byte(os.Getenv("GREETING")+" "+os.Args[1]), 0o644)
	}()
	if err := <-done; err != nil {
		panic(err)
	}
	os.Stdout.WriteString("written\n")
	os.Exit(3)
}
