version: 2
updates:
  - package-ecosystem: cargo
    directory: /
    schedule:
      interval: weekly
    groups:
      compatible:
        update-types: [minor, patch]
    ignore:
      # Pinned to one alpha: these crates compile only with each other, and are raised together by hand.
      - dependency-name: "openraft*"
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
