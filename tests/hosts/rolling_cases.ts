// SPDX-License-Identifier: AGPL-3.0-or-later

/** Rolls out releases of the example `haproxy` on three containers, under load. @module */

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { join } from "node:path";
import { ROOT } from "../../scripts/tree.ts";
import { runProgram } from "../../soulstack/soul/host/programs.ts";
import { openFolder, outputOf } from "../../soulstack/soul/testing.ts";
import { ended, FAST_TIMINGS, readFolder, succeeds } from "../keeper/agents.ts";
import { startStack } from "../keeper/harness.ts";
import { byRest } from "../keeper/operator.ts";
import { BATUTA } from "../support/program.ts";
import { writeFiles } from "../support/write_files.ts";
import type { Cases, Container } from "./container.ts";
import { failEachTask, tasksIn } from "./failing_tasks.ts";
import { enrolContainer, prepareSsh } from "./transports.ts";

const SIDS = ["lb.test", "web1.test", "web2.test"] as const;
const FILES = {
  ...readFolder(join(ROOT, "docs/examples/haproxy")),
  "files/releases/bad/readme.txt": "This release has no index page.",
};

/** Four clients that never retry. They run until `/run/load` is removed, and count each answer. */
const LOAD = `import collections, json, os, threading, time, urllib.request
answers = []
def client():
    while os.path.exists("/run/load"):
        try: answers.append(urllib.request.urlopen("http://127.0.0.1/", timeout=60).read().decode()[4:13])
        except Exception as error: answers.append(str(error))
        time.sleep(0.05)
threads = [threading.Thread(target=client) for _ in range(4)]
for each in threads: each.start()
for each in threads: each.join()
print(json.dumps(collections.Counter(answers)))`;

/** Connects each back end to the load balancer's network namespace, and to nothing else. */
async function connect(lb: Container, backends: readonly Container[]): Promise<void> {
  for (const [n, web] of backends.entries()) {
    const pair = `ip link add web${n} type veth peer name eth0 netns ${web.enterNetwork.at(-1)}`;
    await outputOf([...lb.enterNetwork, ...pair.split(" ")]);
    await lb.sh(`ip addr add 10.0.${n}.1/24 dev web${n}; ip link set web${n} up`);
    await web.sh(`ip addr add 10.0.${n}.2/24 dev eth0; ip link set eth0 up
      ip route add default via 10.0.${n}.1`);
  }
}

/** Returns the status of each back end in HAProxy, and the release that it serves. */
function inspect(lb: Container): Promise<string> {
  return lb.sh(String.raw`{
    echo 'show stat site 4 -1' | socat - /run/haproxy/admin.sock | grep ^site | cut -d, -f18
    for n in 0 1; do
      printf 'GET /\r\n' | socat -t 60 - TCP:10.0.$n.2:8080 | grep -Po '(?<=Release )\d' || echo bad
    done; } | xargs`);
}

async function underLoad(lb: Container, work: () => Promise<void>): Promise<void> {
  await lb.sh("touch /run/load");
  const [load, done] = await Promise.allSettled([
    lb.sh(`python3 -c '${LOAD}'`),
    work().finally(() => lb.sh("rm /run/load")),
  ]);
  if (done.status === "rejected") throw done.reason;
  ok(load.status === "fulfilled");
  console.log(`answers: ${load.value}`);
  deepStrictEqual(Object.keys(JSON.parse(load.value)).sort(), ["Release 1", "Release 2"]);
}

async function checkSoulctl(lb: Container, folder: string): Promise<void> {
  const apply = async (words: string, source = `${folder}/service`, stateHome = folder) => {
    const { stdout, stderr } = await runProgram([
      ...[...BATUTA, "soulctl", "apply", source, ...words.split(" "), "-I", `${folder}/hosts`],
      ...["--ssh-config", `${folder}/config`, "--agent-executable", "/bin/true"],
    ], { env: { ...Deno.env.toObject(), XDG_STATE_HOME: stateHome } });
    return stdout + stderr;
  };
  const tasksOf = (...names: string[]) =>
    tasksIn("haproxy", ...names.map((name) => `scenario/${name}.yml`));
  await failEachTask(
    "haproxy",
    tasksOf("backend", "restart", "balancer"),
    (source) => apply("create -i release=v1", source),
  );
  match(await apply("create -i release=v1"), /^Hosts: 1 changed, 2 ok$/m);
  match(await apply("converge -i release=v1 --check"), /^Hosts: 3 ok$/m);
  await underLoad(lb, async () => {
    await failEachTask(
      "haproxy",
      tasksOf("converge/main"),
      (source) => apply("converge -i release=v2", source),
    );
    match(await apply("converge -i release=v2"), /^Hosts: 2 changed, 1 ok$/m);
    strictEqual(await inspect(lb), "UP UP 2 2");
    match(await apply("converge -i release=bad"), /^failed +web1.test +Check the release/m);
    strictEqual(await inspect(lb), "MAINT UP bad 2");
    const second = "converge -i release=v1 --limit web2.test";
    match(await apply(second), /journal_open: No other host was taken out of service/);
    // Another user does not have this journal, so the example's own check refuses.
    const asOtherUser = () => apply(second, undefined, `${folder}/other-user`);
    match(await asOtherUser(), /is the last back end/);
    strictEqual(await inspect(lb), "MAINT UP bad 2");
    match(await apply("converge -i release=v1 --limit lb"), /^Hosts: 1 ok$/m);
    await apply("converge -i release=v1");
    await asOtherUser();
    strictEqual(await inspect(lb), "UP UP 1 1");
  });
}

async function checkKeeper(hosts: readonly [Container, ...Container[]], folder: string) {
  await using stack = await startStack();
  const { fleet, url } = await stack.startKeeper("a", {
    timings: { look: FAST_TIMINGS.timings.look },
    push: { ssh_config_file: `${folder}/config`, identities: { default: { ssh_config: true } } },
  });
  const [admin, [lb], name] = [byRest(url, stack.token), hosts, "haproxy"];
  await stack.register(name, FILES);
  for (const [n, host] of hosts.entries()) {
    await enrolContainer(stack, fleet, host, SIDS[n] ?? "", ["site", n === 0 ? "lb" : "web"]);
  }
  const site = { name, service: name, covens: ["site"], follow_covens: true };
  const created = await admin("incarnation.create", { ...site, input: { release: "v1" } });
  await succeeds(stack, created.apply_id);
  const deploy = async (release: string, more = {}) =>
    (await admin("incarnation.run", { name, scenario: "converge", input: { release }, ...more }))
      .apply_id;
  await underLoad(lb, async () => {
    await succeeds(stack, deploy("v2"));
    strictEqual(await inspect(lb), "UP UP 2 2");
    match((await ended(stack, await deploy("bad"))).error, /"Check the release" failed on web1/);
    strictEqual(await inspect(lb), "MAINT UP bad 2");
    await admin("incarnation.unlock", { name, reason: "bad release" });
    await admin("soul.transport", { sid: SIDS[0], transport: "ssh" });
    await admin("soul.ssh-target.update", { sid: SIDS[0], soul_path: "/usr/local/bin/batuta" });
    await succeeds(stack, deploy("v2", { limit_hosts: [SIDS[1]] }));
    strictEqual(await inspect(lb), "UP UP 2 2");
  });
}

export const ROLLING_CASES: Cases = {
  async "the haproxy example loses no request, and stops at a bad release"(lb, startAnother) {
    using folder = openFolder();
    await using web1 = await startAnother();
    await using web2 = await startAnother();
    await connect(lb, [web1, web2]);
    // HAProxy's unit mounts this path, which the container lacks.
    await lb.sh("touch /dev/log");
    const configs = await Promise.all([lb, web1, web2].map(async (host, n) => {
      const file = await prepareSsh(host, (name) => folder.at(`${name}${n}`));
      await host.sh("rm /usr/sbin/policy-rc.d");
      return `Host ${SIDS[n]}\n${Deno.readTextFileSync(file)}`;
    }));
    writeFiles(folder.at("service"), FILES);
    writeFiles(folder.at("."), {
      config: configs.join(""),
      hosts: "[lb]\nlb.test\n[web]\nweb[1:2].test\n[all:vars]\nsoul_path=/usr/local/bin/batuta\n",
    });
    await checkSoulctl(lb, folder.at("."));
    await checkKeeper([lb, web1, web2], folder.at("."));
  },
};
