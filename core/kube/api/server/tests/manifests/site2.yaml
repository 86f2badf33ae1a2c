apiVersion: example.com/v1
kind: Site
metadata:
  name: home
spec:
  domain: example.org
  pages:
    - { path: /, title: Start }
