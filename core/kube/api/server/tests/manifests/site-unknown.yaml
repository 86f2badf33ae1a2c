apiVersion: example.com/v1
kind: Site
metadata:
  name: home
spec:
  colour: red
  pages:
    - { path: /, title: Home }
