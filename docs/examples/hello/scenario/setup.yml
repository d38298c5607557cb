- name: Make the folders
  module: core.directory.present
  loop: { items: { public: "0755", private: "0700" }, as: mode, index_as: folder }
  params: { path: "${ input.root }/${ folder }", mode: "${ mode }", parents: true }

- name: Write the settings
  module: core.file.rendered
  register: settings
  params:
    path: "${ input.root }/private/settings.conf"
    template: templates/settings.conf.tmpl
    vars: { workers: "${ soulprint.self.cpu.count * 2 }" }

- name: Store the password
  module: core.file.present
  when: has(input.password)
  params: {
    path: "${ input.root }/private/password",
    content: "${ input.password }",
    mode: "0600",
  }

- name: Publish the front page
  apply:
    destiny: page
    input:
      folder: "${ input.root }/public"
      name: index
      title: "${ input.title }"
      footer: "${ essence.footer }"

- name: Note when the settings changed
  module: core.file.present
  onchanges: [settings]
  params: { path: "${ input.root }/private/reloaded", content: "${ now() }\n" }
