apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: sites.example.com
spec:
  group: example.com
  scope: Namespaced
  names:
    plural: sites
    singular: site
    kind: Site
    shortNames: [si]
    categories: [all]
  versions:
    - name: v1
      served: true
      storage: true
      subresources:
        status: {}
        scale:
          specReplicasPath: .spec.replicas
          statusReplicasPath: .status.replicas
      additionalPrinterColumns:
        - { name: Domain, type: string, jsonPath: .spec.domain }
        - { name: Age, type: date, jsonPath: .metadata.creationTimestamp }
      schema:
        openAPIV3Schema:
          type: object
          required: [spec]
          properties:
            spec:
              type: object
              required: [domain]
              properties:
                domain: { type: string, maxLength: 20, description: Where the site is found. }
                replicas: { type: integer, minimum: 0, default: 1 }
                pages:
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [path]
                  items:
                    type: object
                    required: [path]
                    properties:
                      path: { type: string }
                      title: { type: string }
            status:
              type: object
              x-kubernetes-preserve-unknown-fields: true
