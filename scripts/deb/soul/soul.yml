# See /usr/share/doc/batuta/keeper.md.
keeper:
  # endpoints: [{ host: keeper-1.example.org }, { host: keeper-2.example.org }]
  tls: { ca: /etc/soul/ca.pem }
