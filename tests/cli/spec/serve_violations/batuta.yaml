machineApiAdvertisedUrl: batuta.example.org
wireguard:
  port: 70000
state:
  kind: bolt
  key: { env: BATUTA_STATE_KEY, credential: key }
colour: green
