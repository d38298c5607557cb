- name: Copy the package
  module: core.file.copied
  params: { source: "files/${ input.package }", path: /var/cache/batuta.deb }

# Beside an agent, the package sets up the server only if this directory exists.
- name: Create the configuration directory
  module: core.directory.present
  params: { path: /etc/batuta }

# An upgrade of the package restarts a running server.
- name: Install the package
  module: core.pkg.installed
  params: { path: /var/cache/batuta.deb }

- name: Set up the server if the package was installed for an agent
  module: core.exec.run
  params: { cmd: dpkg-reconfigure, args: [batuta], creates: /etc/batuta/state-key }

- name: Write the configuration
  module: core.exec.run
  params:
    cmd: /usr/bin/batuta
    args:
      - init
      - --yes
      - --reverse-proxy
      - --domain=${ input.domain }
      - --image-factory=${ input.image_factory }
      - --recovery-key=${ input.recovery_key }
    creates: /etc/batuta/batuta.schema.json

# Machines depend on the configuration, so it is never written a second time. To change the domain
# or the recovery key, edit the file on the host, and then the input.
- name: Check that the configuration has the domain and the recovery key
  module: core.file.read
  params: { path: /etc/batuta/batuta.yaml, secret: false }
  failed_when: >-
    !register.self.content.contains("https://" + input.domain + ":6443") ||
    !register.self.content.contains(input.recovery_key)

- name: Keep the server running
  module: core.service.running
  params: { name: batuta, enabled: true }
