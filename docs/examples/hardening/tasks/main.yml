- name: Install the SSH server and sudo
  module: core.pkg.installed
  params: { name: [openssh-server, sudo] }

- name: Remove servers that take passwords in plain text
  module: core.pkg.absent
  params: { name: [telnetd, rsh-server] }

- name: Create the administrators
  module: core.user.present
  loop: { items: "${ input.admins }", as: admin }
  params:
    name: "${ admin.name }"
    shell: /bin/bash
    groups: [sudo]
    password_hash: "*"
    ssh_keys: "${ admin.keys }"
    ssh_keys_exclusive: true

- name: Let them use sudo without a password
  module: core.file.present
  params:
    path: /etc/sudoers.d/admins
    content: "%sudo ALL=(ALL:ALL) NOPASSWD: ALL\n"
    mode: "0440"
    validate: visudo -c -q -f %s

- name: Keep the SSH server running
  module: core.service.running
  params: { name: ssh, enabled: true }

# This comes after the keys and sudo, so that a failure above does not lock you out.
- name: Allow only keys, and no root login
  module: core.file.present
  register: sshd
  params:
    path: /etc/ssh/sshd_config.d/10-hardening.conf
    content: |
      PermitRootLogin no
      PasswordAuthentication no
      KbdInteractiveAuthentication no
      X11Forwarding no
    validate: sshd -t -f %s

- name: Reload the SSH server
  module: core.service.reloaded
  onchanges: [sshd]
  params: { name: ssh }

- name: Ignore ICMP redirects and source routes
  module: core.sysctl.applied
  params:
    filename: 60-hardening
    settings:
      net.ipv4.conf.all.accept_redirects: 0
      net.ipv4.conf.all.send_redirects: 0
      net.ipv4.conf.all.accept_source_route: 0

- name: Do not reboot on Ctrl-Alt-Del
  module: core.file.symlink
  params: { path: /etc/systemd/system/ctrl-alt-del.target, target: /dev/null }
