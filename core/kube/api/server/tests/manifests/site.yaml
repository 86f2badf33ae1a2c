apiVersion: example.com/v1
kind: Site
metadata:
  name: home
spec:
  domain: example.com
  pages:
    - { path: /, title: Home }
