- name: Harden the host
  apply: { destiny: hardening, input: { admins: "${ input.admins }" } }
- include: firewall.yml
- include: server.yml
- include: proxy.yml
