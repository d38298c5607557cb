// SPDX-License-Identifier: AGPL-3.0-or-later

/** An Ansible role with the features that public roles use, for tests and the benchmark. @module */

/** Writes below the variable `web_root`. Each run of its handler adds a line to `restarts`. */
export const WEB_ROLE: Readonly<Record<string, string>> = {
  "roles/base/tasks/main.yml": `
- name: Create the folder
  file: path={{ web_root }} state=directory mode=0755
`,
  "roles/web/meta/main.yml": "dependencies: [base]",
  "roles/web/defaults/main.yml": `
web_port: 80
web_title: Welcome
web_heading: "{{ web_title }}"
web_sites: [shop, blog]
`,
  "roles/web/vars/Linux.yml": "web_workers: 4",
  "roles/web/files/index.html": "Grüße\n",
  "roles/web/filter_plugins/quotes.py": `
class FilterModule:
    def filters(self):
        return {"bracketed": lambda text: "<%s>" % text}
`,
  "roles/web/templates/web.conf.j2": `port {{ web_port + 0 }}
workers {{ web_workers | bracketed }}
title {{ web_heading }}
`,
  "roles/web/tasks/main.yml": `
- name: Read the variables of the system
  include_vars: "{{ ansible_facts.system }}.yml"
- name: Write the configuration
  template: {src: web.conf.j2, dest: "{{ web_root }}/web.conf", mode: 0644}
  notify: restart web
- name: Copy the start page
  copy: {src: index.html, dest: "{{ web_root }}/index.html", mode: 0644}
- include_tasks: service.yml
`,
  "roles/web/tasks/service.yml": `
- name: List the sites
  lineinfile: {path: "{{ web_root }}/sites", line: "{{ item }}", create: yes, mode: 0600}
  loop: "{{ web_sites }}"
- name: Configure Windows
  debug: {msg: never}
  when: ansible_facts.os_family == "Windows"
`,
  "roles/web/handlers/main.yml": `
- name: restart web
  shell: echo restarted >>{{ web_root }}/restarts
`,
};
