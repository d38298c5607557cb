machine:
  token: abc
  nodeLabels:
    pool: green
