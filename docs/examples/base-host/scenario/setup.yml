- name: Harden the host
  apply: { destiny: hardening, input: { admins: "${ input.admins }" } }
