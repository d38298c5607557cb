// SPDX-License-Identifier: AGPL-3.0-or-later

/** Applies the manual's example services to one container, with Debian's real packages. @module */

import { doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { join } from "node:path";
import { ROOT } from "../../scripts/tree.ts";
import { type Cases, type Container, offerPackages } from "./container.ts";
import { failEachTask, tasksIn } from "./failing_tasks.ts";

interface Example {
  readonly name: string;
  /** The tasks in execution order, if they are not those of `setup.yml`. */
  readonly tasks?: readonly string[];
  /** A script that prints the input file. */
  readonly input: string;
  /** A script that uses the service, and its output. */
  readonly use: readonly [script: string, output: string];
  /** A script that damages the service, and the findings that a check must then print. */
  readonly drift: readonly [script: string, ...findings: RegExp[]];
}

const SSH = "ssh -q -i /opt/key -o BatchMode=yes -o StrictHostKeyChecking=no";
const FETCH = `import ssl, urllib.request as r
print(r.urlopen("http://www.example.test/robots.txt", context=ssl.create_default_context(cafile="/opt/crt")).read().split()[0].decode())`;

const EXAMPLES: readonly Example[] = [{
  name: "hello",
  tasks: tasksIn("hello", "scenario/setup.yml").toSpliced(
    -1,
    0,
    ...tasksIn("hello", "destiny/page/tasks/main.yml"),
  ),
  input: "echo '{root: /srv/hello, password: marked-hello}'",
  use: ["ls /srv/hello/private | xargs", "password reloaded settings.conf"],
  drift: ["rm /srv/hello/public/index.html", /create .*index\.html/],
}, {
  name: "hardening",
  tasks: tasksIn("hardening", "tasks/main.yml"),
  input: `ssh-keygen -q -t ed25519 -N '' -f /opt/key
    echo "admins: [{name: deploy, keys: ['$(cat /opt/key.pub)']}]"`,
  use: [
    `${SSH} deploy@127.0.0.1 sudo id -un; ssh -o BatchMode=yes nobody@127.0.0.1 2>&1 | grep -o '(publickey.*)'`,
    "root\n(publickey)",
  ],
  drift: [
    `cat /etc/ssh/ssh_host_ed25519_key.pub >> ~deploy/.ssh/authorized_keys
    sed -i 's/Login no/Login yes/' /etc/ssh/sshd_config.d/*; sysctl -qw net.ipv4.conf.all.send_redirects=1`,
    /SSH keys of deploy: 0 added, 1 removed/,
    /-PermitRootLogin yes/,
    /send_redirects/,
  ],
}, {
  name: "nginx",
  input:
    `openssl req -x509 -newkey ed25519 -nodes -subj /CN=www.example.test -keyout /opt/tls -out /opt/crt
    echo domain: www.example.test
    echo 'certificate: |'; sed 's/^/  /' /opt/crt; echo 'private_key: |'; sed 's/^/  /' /opt/tls`,
  // A reload returns before the new workers listen.
  use: [`for try in $(seq 300); do python3 -c '${FETCH}' && break; sleep 0.2; done`, "User-agent:"],
  drift: [
    "cd /var/www/www.example.test; rm robots.txt; touch stray; chmod 644 /etc/nginx/site.key",
    /create .*robots\.txt/,
    /remove .*stray/,
    /mode 0644 to 0600/,
  ],
}, {
  name: "postgresql",
  input:
    `echo "{clients: 10.0.0.0/8, users: [{name: shop, password: marked-it's-1}, {name: blog, password: marked-other-2}]}"`,
  use: [
    `PGPASSWORD="marked-it's-1" psql -h 127.0.0.1 -U shop -Atc 'select current_database()' -c 'show listen_addresses'`,
    "shop\n*",
  ],
  drift: [
    `cd /; runuser -u postgres -- psql -qc "alter role shop password 'other'"`,
    /run psql/,
    /^1 would change/m,
  ],
}];

async function checkExample(
  host: Container,
  { name, tasks, input, use, drift }: Example,
): Promise<void> {
  const apply = async (code: number, flags = "") => {
    const said = await host.sh(
      `batuta soulctl apply /opt/${name} --input-file /opt/input.yml ${flags} 2>&1 && echo 0 || echo $?`,
    );
    ok(said.endsWith(`\n${code}`), `${name} ${flags}: ${said}`);
    doesNotMatch(said, /marked|PRIVATE KEY/);
    return said;
  };
  await host.sh(`{ ${input}\n} >/opt/input.yml`);
  await failEachTask(name, tasks ?? tasksIn(name, "scenario/setup.yml"), async (folder) => {
    await host.copyIn(folder, `/opt/${name}`);
    return await apply(1);
  });
  await host.copyIn(join(ROOT, "docs/examples", name), `/opt/${name}`);
  await apply(0);
  strictEqual(await host.sh(use[0]), use[1]);
  match(await apply(0), /^0 changed/m);
  const [damage, ...findings] = drift;
  await host.sh(damage);
  const said = await apply(3, "--check");
  for (const finding of findings) match(said, finding);
  await apply(0);
  await apply(0, "--check");
  strictEqual(await host.sh(use[0]), use[1]);
}

export const EXAMPLE_CASES: Cases = {
  async "the example services converge after each task has failed once, change nothing the second time, and find drift"(
    host,
  ) {
    await offerPackages(host);
    await host.sh(`echo 127.0.0.1 localhost www.example.test $(hostname) >/etc/hosts
      apt-get -qq install openssh-client openssl >/dev/null`);
    for (const example of EXAMPLES) await checkExample(host, example);
  },
};
