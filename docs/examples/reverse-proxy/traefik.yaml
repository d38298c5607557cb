# A dynamic configuration; not tested. It needs the entry points "websecure" (port 443) and
# "kubernetes" (port 6443), each with a certificate and respondingTimeouts.readTimeout set to 0.

http:
  routers:
    batuta:
      entryPoints: [websecure]
      rule: Host(`batuta.example.org`) && !Path(`/metrics`)
      service: batuta
      tls: {}
    batuta-kubernetes:
      entryPoints: [kubernetes]
      rule: Host(`batuta.example.org`)
      service: batuta-kubernetes
      tls: {}
  services:
    batuta:
      loadBalancer:
        servers: [{ url: "h2c://127.0.0.1:8080" }]
    batuta-kubernetes:
      loadBalancer:
        servers: [{ url: "https://127.0.0.1:8095" }]
        serversTransport: loopback
  serversTransports:
    loopback:
      insecureSkipVerify: true
