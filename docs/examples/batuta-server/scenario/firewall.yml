- name: Install ufw
  module: core.pkg.installed
  params: { name: ufw }

- name: Allow SSH
  module: core.firewall.present
  params: { port: "${ input.ssh_port }" }

- name: Turn the firewall on
  module: core.firewall.enabled
  params: {}

- name: Load the firewall at boot
  module: core.service.enabled
  params: { name: ufw }

- name: Allow the API, kubectl and join requests
  module: core.firewall.present
  loop: { items: [443, 6443, 8090] }
  params: { port: "${ item }" }

- name: Allow WireGuard
  module: core.firewall.present
  params: { port: 50180, proto: udp }

- name: Allow the services inside the tunnel
  module: core.firewall.present
  loop: { items: [[8091, 8095], [10000, 35000], [50001, 50001]] }
  params: { interface: siderolink, port: "${ item[0] }", last_port: "${ item[1] }" }
