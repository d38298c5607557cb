- name: Install PostgreSQL
  module: core.pkg.installed
  params: { name: "postgresql-${ input.version }" }

- name: Listen on the network
  module: core.file.present
  register: settings
  params:
    path: "/etc/postgresql/${ input.version }/main/conf.d/listen.conf"
    content: "listen_addresses = '*'\n"

- name: Restart PostgreSQL
  module: core.service.restarted
  onchanges: [settings]
  params: { name: "postgresql@${ input.version }-main" }

- name: Let each user reach its own database over TLS
  module: core.block.present
  register: access
  params:
    path: "/etc/postgresql/${ input.version }/main/pg_hba.conf"
    block: "hostssl sameuser all ${ input.clients } scram-sha-256"

- name: Reload PostgreSQL
  module: core.service.reloaded
  onchanges: [access]
  params: { name: "postgresql@${ input.version }-main" }

- name: Keep PostgreSQL running
  module: core.service.running
  params: { name: "postgresql@${ input.version }-main", enabled: true }

- name: Create the users and their databases
  module: core.exec.run
  loop: { items: "${ input.users }", as: user }
  params:
    user: postgres
    env: { NAME: "${ user.name }", PGPASSWORD: "${ user.password }" }
    # A login proves that the role, its password and its database are as wanted.
    unless: psql -h 127.0.0.1 -U "$NAME" -d "$NAME" -c 'SELECT 1'
    dry_run_guards: true
    cmd: psql
    args: [--quiet, --set=ON_ERROR_STOP=1]
    stdin: |
      \getenv name NAME
      \getenv password PGPASSWORD
      SELECT format('CREATE ROLE %I', :'name')
        WHERE NOT EXISTS (SELECT FROM pg_roles WHERE rolname = :'name') \gexec
      ALTER ROLE :"name" LOGIN PASSWORD :'password';
      SELECT format('CREATE DATABASE %I OWNER %I', :'name', :'name')
        WHERE NOT EXISTS (SELECT FROM pg_database WHERE datname = :'name') \gexec
