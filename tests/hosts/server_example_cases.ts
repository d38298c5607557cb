// SPDX-License-Identifier: AGPL-3.0-or-later

/** Installs Batuta's real package with the example service, over SSH. @module */

import { doesNotMatch, match, strictEqual } from "node:assert/strict";
import { basename, join } from "node:path";
import { packageDeb } from "../../scripts/package_deb.ts";
import { ROOT } from "../../scripts/tree.ts";
import { runProgram } from "../../soulstack/soul/host/programs.ts";
import { openFolder } from "../../soulstack/soul/testing.ts";
import type { Cases, Container } from "./container.ts";
import { prepareSsh } from "./transports.ts";

const DOMAIN = "batuta.example.test";

/** Prints the HTTP status of each URL, or whether the firewall drops the connection. */
const CLIENT = `import socket, ssl, urllib.request as r
for place in ["/healthz", "/metrics", ":6443/api"]:
  try: print(r.urlopen("https://${DOMAIN}" + place, context=ssl.create_default_context(cafile="/opt/crt")).status)
  except r.HTTPError as error: print(error.code)
socket.create_connection(("${DOMAIN}", 8090))
try: socket.create_connection(("${DOMAIN}", 8095), 1)
except TimeoutError: print("dropped")`;

/** Adds a client in its own network namespace, and gives sshd the configuration of Debian. */
function prepareHost(host: Container): Promise<string> {
  return host.sh(`ip netns add client; ip link add eth0 type veth peer eth0 netns client
    ip addr add 192.0.2.1/24 dev eth0; ip link set eth0 up
    ip -n client addr add 192.0.2.2/24 dev eth0; ip -n client link set eth0 up
    echo 127.0.0.1 localhost $(hostname) >/etc/hosts; echo 192.0.2.1 ${DOMAIN} >>/etc/hosts
    rm /usr/sbin/policy-rc.d; echo 'Include /etc/ssh/sshd_config.d/*.conf' >>/etc/ssh/sshd_config
    mount --make-shared /run # as on a real host, where LoadCredential relies on it
    systemctl start systemd-journald; apt-get -qq install openssl >/dev/null
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=${DOMAIN} -keyout /opt/tls -out /opt/crt`);
}

export const SERVER_EXAMPLE_CASES: Cases = {
  async "the example hardens a host, installs Batuta behind nginx, and changes nothing the second time"(
    host,
  ) {
    using folder = openFolder();
    const config = await prepareSsh(host, folder.at);
    await prepareHost(host);
    await folder.sh(`cp -r '${join(ROOT, "docs/examples")}'/* .
      ${host.enter.join(" ")} cat /usr/local/bin/batuta >batuta; chmod +x batuta
      echo a soul_path=/usr/local/bin/batuta >root
      echo a soul_path=/usr/local/bin/batuta ansible_user=deploy ansible_become=true >deploy`);
    const admins = [{ name: "deploy", keys: [await host.sh("cat /opt/key.pub")] }];
    const input = {
      admins,
      domain: DOMAIN,
      package: basename(
        await packageDeb(folder.at("batuta-server/files"), undefined, folder.at("batuta")),
      ),
      image_factory: "http://127.0.0.1:1",
      recovery_key: await folder.sh("./batuta backup keygen | grep -o 'age1.*'"),
      certificate: await host.sh("cat /opt/crt"),
      private_key: await host.sh("cat /opt/tls"),
    };
    const apply = async (wanted: number, words: string, given: object = input) => {
      Deno.writeTextFileSync(folder.at("input"), JSON.stringify(given));
      const { code, stdout, stderr } = await runProgram(
        [
          folder.at("batuta"),
          ...`soulctl apply ${words} --input-file input --ssh-config`.split(" "),
          config,
        ],
        { cwd: folder.at(""), env: { XDG_STATE_HOME: folder.at("state") } },
      );
      strictEqual(code, wanted, stdout + stderr);
      doesNotMatch(stdout + stderr, /PRIVATE KEY/);
      return stdout + stderr;
    };
    await apply(0, "batuta-server -I root --dry-run");
    await apply(0, "batuta-server -I root");
    strictEqual(
      await host.sh(`nsenter --net=/run/netns/client python3 -c '${CLIENT}' | xargs`),
      "200 403 401 dropped",
    );
    match(await host.sh("ufw status"), /10000:35000\/tcp \(v6\) on siderolink +ALLOW/);
    await host.sh(
      "test ! -e /etc/batuta/recovery.key; for unit in batuta nginx ufw; do systemctl is-enabled $unit; done",
    );
    match(await apply(5, "batuta-server -I root"), /Permission denied/);

    const identify = () =>
      host.sh("systemctl show -p InvocationID batuta; stat -c %i /var/cache/batuta.deb");
    const before = [await host.snapshot(), await identify()].join();
    const second = await apply(0, "batuta-server -I deploy");
    match(second, /^ok +a +0 changed/m);
    doesNotMatch(second, /warning: (?!allow_private|insecure_skip_verify)/);
    await apply(0, "batuta-server -I deploy --check");
    match(await apply(0, "base-host -I deploy", { admins }), /^ok +a +0 changed/m);
    const moved = { ...input, domain: "other.example.test" };
    match(await apply(1, "batuta-server -I deploy", moved), /^failed .*has the domain/m);
    strictEqual([await host.snapshot(), await identify()].join(), before);
  },
};
