- name: Install nginx
  module: core.pkg.installed
  params: { name: nginx }

- name: Copy the release
  module: core.directory.copied
  params: { path: "/var/www/${ input.release }", source: "files/releases/${ input.release }" }

- name: Select the release
  module: core.file.present
  register: release
  params:
    path: /etc/nginx/conf.d/site.conf
    content: "server { listen 8080; root /var/www/${ input.release }; }\n"

- name: Keep nginx running
  module: core.service.running
  params: { name: nginx, enabled: true }
