context: one
contexts:
  one:
    endpoints: [192.0.2.1]
