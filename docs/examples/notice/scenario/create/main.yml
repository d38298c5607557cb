name: create
create: true
input:
  root: { type: string, required: true, pattern: "/.+" }
state_changes:
  - { set: root, value: "${ input.root }" }
tasks:
  - name: Make the folder
    module: core.directory.present
    params: { path: "${ input.root }/${ soulprint.self.sid }", parents: true }
