- name: Check the host's health
  module: core.cmd.shell
  failed_when: register.self.exit_code != 0
  retry: { count: 4, delay: 5s }
  timeout: 5m
  params: { cmd: "${ input.health_check }", read_only: true }
