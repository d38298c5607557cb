- name: Find out whether a reboot is needed
  module: core.cmd.shell
  register: pending
  changed_when: register.self.exit_code == 0
  failed_when: register.self.exit_code > 1
  params:
    read_only: true
    cmd: |
      newest=$(ls -v /boot/vmlinuz-* 2>/dev/null | tail -n 1)
      [ -e /run/reboot-required ] || { [ -n "$newest" ] && [ "$newest" != "/boot/vmlinuz-$(uname -r)" ]; }

- name: Reboot
  module: core.host.rebooted
  onchanges: [pending]
  timeout: 15m
  params: {}
