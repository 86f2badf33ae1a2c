//! Clients. Each is a separate process and prints what it has measured.

use super::many;
use super::pod::{ECHO, HOLD, NAME, STREAM};
use crate::Outcome;
use crate::figure::quantile;
use crate::http::Connection;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, SocketAddrV4, TcpStream, UdpSocket};
use std::thread::spawn;
use std::time::{Duration, Instant};

/// How long a server may send nothing.
const IO_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs the client that the first word selects.
pub(super) async fn run(words: &[&str]) -> Outcome<()> {
    let millis = |text: &str| text.parse().map(Duration::from_millis);
    let numbers = match words {
        ["stream", address, time] => vec![stream(address.parse()?, millis(time)?)?],
        ["echo", address, time] => echo(address.parse()?, millis(time)?)?,
        ["connect", address, count] => connect(&[address.parse()?], count.parse()?)?,
        ["connect-any", services, count] => {
            let addresses: Vec<_> = (0..services.parse::<usize>()?).map(many::address).collect();
            connect(&addresses, count.parse()?)?
        }
        ["ask", address, time, services] => {
            ask(address.parse()?, millis(time)?, services.parse()?)?
        }
        ["get", address, time] => get(address.parse()?, millis(time)?).await?,
        ["hold", address, count] => return hold(address.parse()?, count.parse()?),
        other => return Err(format!("there is no client for {other:?}").into()),
    };
    let numbers: Vec<String> = numbers.iter().map(ToString::to_string).collect();
    println!("{}", numbers.join(" "));
    Ok(())
}

fn open(address: SocketAddrV4, request: u8) -> io::Result<TcpStream> {
    let mut stream = TcpStream::connect_timeout(&address.into(), IO_TIMEOUT)?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(IO_TIMEOUT))?;
    stream.set_write_timeout(Some(IO_TIMEOUT))?;
    stream.write_all(&[request])?;
    Ok(stream)
}

/// Bytes per second.
fn stream(address: SocketAddrV4, time: Duration) -> io::Result<f64> {
    let (mut stream, mut heard) = (open(address, STREAM)?, vec![0; 256 * 1024]);
    let mut read = |time: Duration| -> io::Result<f64> {
        let (begin, mut bytes) = (Instant::now(), 0);
        while begin.elapsed() < time {
            match stream.read(&mut heard)? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                length => bytes += length,
            }
        }
        Ok(bytes as f64 / begin.elapsed().as_secs_f64())
    };
    // First give both sides time to adjust the TCP window.
    read(time / 5)?;
    read(time)
}

/// The median of a round trip in microseconds, and the number of round trips per second.
fn echo(address: SocketAddrV4, time: Duration) -> io::Result<Vec<f64>> {
    let (mut stream, mut word) = (open(address, ECHO)?, [7; 64]);
    let (begin, mut times) = (Instant::now(), Vec::new());
    while begin.elapsed() < time {
        let sent = Instant::now();
        stream.write_all(&word)?;
        stream.read_exact(&mut word)?;
        times.push(sent.elapsed().as_secs_f64() * 1e6);
    }
    Ok(vec![median(times.clone()), times.len() as f64 / begin.elapsed().as_secs_f64()])
}

/// The median time from connecting until the first byte from a pod, in microseconds.
fn connect(addresses: &[SocketAddrV4], count: usize) -> io::Result<Vec<f64>> {
    let (mut times, mut drawn) = (Vec::with_capacity(count), 7_u64);
    for _ in 0..count {
        drawn = drawn.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963);
        let at = usize::try_from(drawn >> 33).unwrap_or(0) % addresses.len();
        let begin = Instant::now();
        open(addresses[at], NAME)?.read_exact(&mut [0])?;
        times.push(begin.elapsed().as_secs_f64() * 1e6);
    }
    Ok(vec![median(times)])
}

/// Responses of a DNS server per second: all of them, and those that contain an address.
fn ask(address: SocketAddr, time: Duration, services: usize) -> Outcome<Vec<f64>> {
    /// Queries in flight per client, and number of clients.
    const QUERIES_IN_FLIGHT: usize = 32;
    const CLIENTS: usize = 4;
    let client = move |first: usize| -> io::Result<(usize, usize)> {
        let socket = UdpSocket::bind((std::net::Ipv4Addr::UNSPECIFIED, 0))?;
        socket.connect(address)?;
        socket.set_read_timeout(Some(Duration::from_millis(200)))?;
        let (begin, mut answer) = (Instant::now(), [0; 512]);
        let (mut number, mut answers, mut known) = (first, 0, 0);
        let mut ask = || {
            number = (number + 1) % services;
            socket.send(&question(&format!("web-{number}")))
        };
        for _ in 0..QUERIES_IN_FLIGHT {
            ask()?;
        }
        while begin.elapsed() < time {
            // A lost query is replaced by a new one.
            if let Ok(length) = socket.recv(&mut answer) {
                answers += 1;
                // The number of answer records.
                known += usize::from(length > 8 && answer[7] > 0);
            }
            ask()?;
        }
        Ok((answers, known))
    };
    let clients: Vec<_> = (0..CLIENTS).map(|at| spawn(move || client(at * 1000))).collect();
    let (mut answers, mut known) = (0, 0);
    for client in clients {
        let (more, knew) = client.join().map_err(|_| "a client has panicked")??;
        (answers, known) = (answers + more, known + knew);
    }
    Ok(vec![answers as f64 / time.as_secs_f64(), known as f64 / answers.max(1) as f64])
}

/// A query for the address of a Service.
fn question(service: &str) -> Vec<u8> {
    let mut packet = vec![0, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    for label in [service, "shop", "svc", "cluster", "local", ""] {
        packet.push(u8::try_from(label.len()).unwrap_or(0));
        packet.extend(label.bytes());
    }
    packet.extend([0, 1, 0, 1]);
    packet
}

/// HTTP requests per second, and their median latency in microseconds.
async fn get(address: SocketAddr, time: Duration) -> Outcome<Vec<f64>> {
    const CLIENTS: usize = 16;
    let client = move || async move {
        let mut connection = Connection::open(address, 4096).await?;
        let (begin, mut times) = (Instant::now(), Vec::new());
        while begin.elapsed() < time {
            let sent = Instant::now();
            connection.ask("GET", "/page", "").await?;
            times.push(sent.elapsed().as_secs_f64() * 1e6);
        }
        Outcome::Ok(times)
    };
    let clients: Vec<_> = (0..CLIENTS).map(|_| quorate_seams::spawn(client())).collect();
    let mut times = Vec::new();
    for client in clients {
        times.extend(client.join().await.ok_or("a client has panicked")??);
    }
    Ok(vec![times.len() as f64 / time.as_secs_f64(), median(times)])
}

/// Opens idle connections, and keeps them open until standard input ends.
fn hold(address: SocketAddrV4, count: usize) -> Outcome<()> {
    let mut held = Vec::with_capacity(count);
    while held.len() < count {
        let opened = open(address, HOLD);
        match opened.and_then(|mut stream| stream.read_exact(&mut [0]).map(|()| stream)) {
            Ok(stream) => held.push(stream),
            Err(error) => {
                eprintln!("{address} takes {} connections: {error}", held.len());
                break;
            }
        }
    }
    println!("{}", held.len());
    io::stdin().read_to_end(&mut Vec::new())?;
    Ok(())
}

fn median(times: Vec<f64>) -> f64 {
    quantile(&times, 0.5)
}
