# What the scenarios "create" and "converge" share.
input:
  domain: { type: string, required: true, format: fqdn }
  certificate: { type: string, required: true, description: The certificate chain in PEM }
  private_key: { type: string, required: true, secret: true, vault_scope: "secret/nginx/*" }
state_changes:
  - { set: domain, value: "${ input.domain }" }
