"""What the suites in Python share: conformance, differential, faults and benches/peers."""
