- name: Install nginx
  module: core.pkg.installed
  params: { name: nginx }

- name: Copy the site
  module: core.directory.copied
  params: { path: "/var/www/${ input.domain }", source: files/site, purge: true }

- name: Write the certificate
  module: core.file.present
  register: certificate
  params: { path: /etc/nginx/site.crt, content: "${ input.certificate }" }

- name: Write the private key
  module: core.file.present
  register: key
  params: { path: /etc/nginx/site.key, content: "${ input.private_key }", mode: "0600" }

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
