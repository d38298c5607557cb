// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tests runs over SSH against the container's own sshd and sudo. Every host name leads to the
 * container's loopback address.
 *
 * @module
 */

import { deepStrictEqual, doesNotMatch, match, rejects, strictEqual } from "node:assert/strict";
import { formatError } from "../../lib/base/errors.ts";
import type { Backends } from "../../soulstack/keeper/backends.ts";
import { PUSH, TIMINGS } from "../../soulstack/keeper/config/fleet_sections.ts";
import { Ssh } from "../../soulstack/keeper/links/ssh.ts";
import { openPrograms } from "../../soulstack/keeper/programs/programs.ts";
import type { SshTarget } from "../../soulstack/keeper/store/runs.ts";
import { runProgram } from "../../soulstack/soul/host/programs.ts";
import { openFolder } from "../../soulstack/soul/testing.ts";
import { type Cases, type Container, offerPackages } from "./container.ts";

const PASSWORD = "it's a $ecret\\";

const SETUP = String.raw`
ip link set lo up
# The package neither starts its own sshd nor generates an RSA key.
printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d
chmod +x /usr/sbin/policy-rc.d
install -D -m 600 /dev/null /etc/ssh/ssh_host_rsa_key
DEBIAN_FRONTEND=noninteractive apt-get -qq install openssh-server sudo >/dev/null
mkdir -p /run/sshd /srv/out ~/.ssh /srv/work/motd/tasks /srv/work/site/scenario/go /srv/work/group_vars
chmod 777 /srv/out
cd /srv/work
ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519
cp ~/.ssh/id_ed25519.pub /etc/ssh/keys
for user in ops asks gate; do useradd -m -p '*' $user; done
echo 'ops ALL=(ALL) NOPASSWD: ALL
asks ALL=(ALL) ALL
Defaults !fqdn' >/etc/sudoers.d/test
echo "127.0.0.1 $(hostname)" >>/etc/hosts
cat >password <<'END'
${PASSWORD}
END
{ printf asks:; cat password; } | chpasswd -c SHA256
sed -i 's/pam_unix.so/& nodelay/' /etc/pam.d/common-auth
cat >/etc/ssh/sshd_config <<END
ListenAddress 127.0.0.1:22
ListenAddress 127.0.0.1:2222
HostKey /etc/ssh/ssh_host_ed25519_key
AuthorizedKeysFile /etc/ssh/keys
KexAlgorithms curve25519-sha256
END
/usr/sbin/sshd -E /srv/sshd.log -o LogLevel=DEBUG1
printf 'HostName 127.0.0.1\nUser ops\n' >~/.ssh/config
cat >hosts <<'END'
[web_servers]
web[1:3]
[db]
10.0.0.5 ansible_port=2222 ansible_ssh_common_args='-J gate@bastion'
[gone]
down ansible_port=1
[all:vars]
ansible_become=true
END
echo 'word: hello' >group_vars/all.yml
echo 'name: motd' >motd/destiny.yml
cat >motd/tasks/main.yml <<'END'
- {name: write, tags: a, module: core.file.present, params: {path: '/srv/out/@{ soulprint.self.sid }', content: "@{ soulprint.self.traits.word }\n"}}
- {name: other, tags: b, module: core.noop.run, params: {}}
END
echo '{name: site, state_schema_version: 1, state_schema: {type: object}}' >site/service.yml
cat >site/scenario/go/main.yml <<'END'
name: go
create: true
state_changes: [{set: done, value: true}]
tasks:
- {name: count, on: [web-servers], module: core.file.present, params: {path: /srv/out/count, content: '@{ size(soulprint.hosts) } hosts'}}
END
sed -i 's/@{/$'{/g motd/tasks/main.yml site/scenario/go/main.yml
`;

/** Returns a function that runs `soulctl`, asserts its exit code and returns its output. */
function soulctlIn(host: Container): (code: number, line: string) => Promise<string> {
  return async (expected, line) => {
    const { code, stdout, stderr } = await runProgram([
      ...host.enter,
      ...["sh", "-c", `cd /srv/work; exec batuta soulctl ${line} 2>&1`],
    ]);
    strictEqual(code, expected, `${line}\n${stdout}${stderr}`);
    return stdout;
  };
}

async function checkApply(host: Container): Promise<void> {
  const soulctl = soulctlIn(host);
  match(await soulctl(2, "apply motd --sudo"), /--sudo needs --host or --inventory/);
  match(await soulctl(2, "apply motd --tags ''"), /--tags must name at least one tag/);
  match(await soulctl(5, "apply motd --host web1"), /Host key verification failed.*--accept-new/);
  await soulctl(0, "ssh --host web1 --sudo --accept-new-host-keys true");
  await host.sh("ssh-keyscan -p 2222 -t ed25519 127.0.0.1 >>~/.ssh/known_hosts");
  const cache = "cd ~/.cache/soul-stack; stat -c '%U %a' .; stat -c '%i %Y' agent-*; ls";
  const cached = await host.sh(cache);
  match(cached, /^root 700\n\d+ \d+\nagent-\S+\nruntime$/);

  const apply = "apply motd -I hosts";
  match(await soulctl(5, `${apply} -l web1,gone`), /unreachable +down .*refused[^]*Nothing was/);
  match(await soulctl(3, `${apply} -l web1 --check`), /would change +web1 +write\n[^]*\+hello/);
  strictEqual(await host.sh("ls /srv/out"), "");
  await host.sh("mkdir /srv/out/web2");
  match(
    await soulctl(1, `${apply} --skip-unreachable --batch-size 1 --tags a`),
    /^changed +10.0.0.5 +1 changed.*\nunreachable +down\nchanged +web1 .*\nfailed +web2 .*\nnot started +web3\n/m,
  );
  strictEqual(await host.sh("cd /srv/out; stat -c %U web1; cat 10.0.0.5"), "root\nhello");
  match(await host.sh("cat /srv/sshd.log"), /target 127.0.0.1 port 2222/);

  const site = "apply site -I hosts --host web_servers --state state.json";
  match(await soulctl(0, `${site} --limit web1`), /state is not changed/);
  strictEqual(await host.sh("cat /srv/out/count; test ! -e /srv/work/state.json"), "3 hosts");
  await soulctl(0, `${site} --batch-size 50%`);
  match(await host.sh("cat /srv/work/state.json"), /"done": true/);
  strictEqual(await host.sh(cache), cached);
}

async function checkAdHoc(host: Container): Promise<void> {
  const soulctl = soulctlIn(host);
  match(
    await soulctl(1, "ssh -I hosts -l web1 -- 'echo ${HOME}; echo no >&2; exit 3'"),
    /^failed +web1 \(exit code 3\)\nweb1 \| \/root\nweb1 ! no\n/,
  );
  const [line = ""] = (await soulctl(
    0,
    "-o json ssh --host web1 -b -m core.file.present -- path=/srv/out/m mode=0600",
  )).split("\n");
  strictEqual(JSON.parse(line).status, "changed");
  strictEqual(await host.sh("stat -c %a /srv/out/m"), "600");

  const asks = "ssh --host asks@web1 --sudo";
  match(await soulctl(1, `${asks} id`), /password is required.*--sudo-password-file/);
  const refused = await soulctl(1, `${asks} --sudo-password-file motd/destiny.yml id`);
  match(refused, /incorrect password/);
  doesNotMatch(refused, /name: motd/);
  await host.sh("echo 'Defaults log_input, !compress_io' >/etc/sudoers.d/log");
  match(
    await soulctl(0, `${asks} --host ops@web2 --sudo-password-file password -- id -un`),
    /(?:\| root\n[^]*){2}/,
  );
  await host.sh(`rm /etc/sudoers.d/log; cd /var/log/sudo-io
    grep -rq apply_request . && ! grep -rFf /srv/work/password .`);

  // Another user could replace an agent in this cache.
  await host.sh("install -d -o ops -m 777 ~ops/.cache");
  match(await soulctl(0, "ssh --host web1 'readlink /proc/$PPID/exe'"), /\| \/var\/tmp\/soul\./);
  strictEqual(await host.sh("find ~ops/.cache /var/tmp -type f"), "");

  await host.sh(`cd /srv/work
    batuta soulctl ssh --host web1 -b 'touch /srv/out/began; sleep 1000' >said & pid=$!
    until [ -e /srv/out/began ]; do kill -0 $pid; sleep 0.1; done
    kill $pid; ! wait $pid; grep cancelled said; ! pgrep -f '^sleep 1000'`);
}

/** Connects as a Keeper does. The container's own executable is the installed agent. */
async function checkKeeper(host: Container): Promise<void> {
  using folder = openFolder();
  const write = (name: string, text: string) => {
    Deno.writeTextFileSync(folder.at(name), `${text}\n`, { mode: 0o600 });
    return folder.at(name);
  };
  const key = write("key", await host.sh("cat ~/.ssh/id_ed25519"));
  const known = write("known", `* ${await host.sh("cat /etc/ssh/ssh_host_ed25519_key.pub")}`);
  const config = [
    `Host bastion own\nProxyCommand ${host.enter.join(" ")} /usr/sbin/sshd -i`,
    `Host own\nUser ops\nIdentityFile ${key}\nUserKnownHostsFile ${known}`,
  ].join("\n");
  const push = {
    identities: { default: { key_file: key }, own: { ssh_config: true } },
    known_hosts_file: known,
    ssh_config_file: write("config", config),
  };
  const fail = (violation: unknown) => deepStrictEqual(violation, undefined);
  const programs = await openPrograms([]);
  const ssh = new Ssh({
    programs,
    config: { push: PUSH.read(push, "push", fail), timings: TIMINGS.read({}, "timings", fail) },
  } as Backends);
  const whoami = async (sid: string, target: SshTarget) => {
    const soul_path = "/usr/local/bin/batuta";
    const session = await ssh.visit(sid, { soul_path, ...target }, new AbortController().signal);
    const tasks = [{ module: "core.cmd.shell", params: { cmd: "id -un" } }];
    session.send({ payload: { case: "applyRequest", value: { applyId: "a", tasks } } });
    session.close();
    let said;
    await rejects(async () => {
      for await (const { payload } of session.messages) {
        if (payload.case === "taskEvent") said = payload.value.registerData?.stdout;
      }
    }, /ssh exited with code 0/);
    return said;
  };
  try {
    const behind = { ssh_host: "127.0.0.1", ssh_jump: "gate@bastion", sudo: true };
    strictEqual(await whoami("db1", { ...behind, ssh_user: "ops" }), "root\n");
    strictEqual(await whoami("own", { ssh_provider: "own", sudo: true }), "root\n");
    match(
      await whoami("db1", { ...behind, ssh_user: "asks" }).catch(formatError) ?? "",
      /NOPASSWD/,
    );
  } finally {
    await programs.close();
  }
}

export const SSH_CASES: Cases = {
  async "soulctl and a Keeper reach hosts over SSH, with sudo and through a jump host"(host) {
    await offerPackages(host);
    await host.sh(SETUP);
    await checkApply(host);
    await checkAdHoc(host);
    await checkKeeper(host);
  },
};
