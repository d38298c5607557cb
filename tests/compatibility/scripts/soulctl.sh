# SPDX-License-Identifier: AGPL-3.0-or-later
# Commands from the manual of 0.7.0. DOCS is the folder of that manual.

hello=$DOCS/examples/hello

# The quick start.
batuta soul-lint "$hello" -o json
batuta soulctl test "$hello"
batuta soulctl apply "$hello" -i root="$PWD/site" --check -o json
batuta soulctl apply "$hello" -i root="$PWD/site" --state site.json -o json || exit
batuta soulctl apply "$hello" -i root="$PWD/site" --check -o json
batuta soulctl apply "$hello" add_page -i name=about --state site.json --dry-run -o json
record cat site.json

# Refusals.
batuta soulctl apply "$hello" no_such_scenario -o json
batuta soulctl apply "$hello" add_page --state site.json -o json
batuta soulctl apply absent
batuta soulctl test absent

# A service whose restart fails on a host while the file HOST.broken exists.
mkdir -p app/scenario/deploy
cat >hosts.ini <<'END'
[web]
web[1:2] ansible_connection=local
END
cat >app/service.yml <<'END'
name: app
fail_on_exit_code: true
state_schema_version: 1
state_schema: {type: object, properties: {release: {type: string}}}
END
cat >app/scenario/deploy/main.yml <<'END'
name: deploy
create: true
input:
  root: {type: string, required: true}
  release: {type: string, required: true}
state_changes:
  - {set: release, value: "${ input.release }"}
tasks:
  - name: Configure
    module: core.file.present
    register: conf
    params: {path: "${ input.root }/${ soulprint.self.sid }.conf", content: "${ input.release }"}
  - name: Restart
    module: core.cmd.shell
    tags: [restart]
    onchanges: [conf]
    serial: 1
    params:
      cwd: ${ input.root }
      env: {HOST: "${ soulprint.self.sid }"}
      cmd: test ! -e $HOST.broken && cp $HOST.conf $HOST.live
END
deploy() { batuta soulctl apply app -I hosts.ini --state app.json -i root="$PWD" "$@"; }

# A failed run, and its repeat.
deploy -i release=1 --list-hosts
deploy -i release=1 --limit nowhere
touch web2.broken
deploy -i release=1 -o json
deploy -i release=1 --check -o json
rm web2.broken
deploy -i release=1 -o json || exit
record cat app.json
record cat web2.live

# A restart that is left for later, and one that is done manually.
deploy -i release=2 --skip-tags restart
record cat web1.live
batuta soulctl journal list --state app.json -o json
batuta soulctl journal close --state app.json --host nowhere
deploy -i release=2 --close-entries web2
record cat web1.live
record cat web2.live

# Ad-hoc commands.
batuta soulctl ssh -I hosts.ini --limit web1 -o json -- 'echo hello'
batuta soulctl ssh -I hosts.ini --batch-size 1 -o json -- 'exit 7'
