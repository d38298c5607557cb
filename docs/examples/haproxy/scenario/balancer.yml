- name: Install HAProxy
  module: core.pkg.installed
  params: { name: [haproxy, socat] }

- name: Install the script that drains back ends
  module: core.file.copied
  params: { path: /usr/local/sbin/haproxy-backend, source: files/haproxy-backend, mode: "0755" }

- name: Configure HAProxy
  module: core.file.rendered
  register: balancer
  params:
    path: /etc/haproxy/haproxy.cfg
    template: templates/haproxy.cfg.tmpl
    validate: haproxy -c -q -f %s
    vars:
      backends: ${ soulprint.hosts.where("'web' in covens") }

- name: Keep HAProxy running
  module: core.service.running
  params: { name: haproxy, enabled: true }

- name: Reload HAProxy
  module: core.service.reloaded
  onchanges: [balancer]
  params: { name: haproxy }
