apiVersion: example.com/v1
kind: Site
metadata:
  name: home
spec:
  domain: 7
  pages:
    - { path: /, title: Home }
