- name: Check the host's health
  module: core.cmd.shell
  retry: { count: 4, delay: 5s }
  timeout: 5m
  params: { cmd: "${ input.health_check }", read_only: true }
