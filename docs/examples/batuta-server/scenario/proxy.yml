- name: Install nginx
  module: core.pkg.installed
  params: { name: nginx }

- name: Write the certificate
  module: core.file.present
  register: certificate
  params: { path: /etc/nginx/batuta.crt, content: "${ input.certificate }" }

- name: Write the private key
  module: core.file.present
  register: key
  params: { path: /etc/nginx/batuta.key, content: "${ input.private_key }", mode: "0600" }

- name: Configure nginx
  module: core.file.rendered
  register: configuration
  params:
    path: /etc/nginx/nginx.conf
    template: templates/nginx.conf.tmpl
    validate: nginx -t -q -c %s

- name: Reload nginx
  module: core.service.reloaded
  onchanges: [certificate, key, configuration]
  params: { name: nginx }

- name: Keep nginx running
  module: core.service.running
  params: { name: nginx, enabled: true }

# The certificate is for the domain, which may not point to this host yet.
- name: Reach the server through nginx
  module: core.http.probe
  retry: { count: 30, delay: 2s }
  params:
    url: https://127.0.0.1/healthz
    allow_private: true
    insecure_skip_verify: true
    read_only: true
