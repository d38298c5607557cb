// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Runs every command that has `--output json` against a server with a cluster, and the commands for
// labels, cordons and reboots. They run in this process, because there are many.

import { deepStrictEqual, doesNotMatch, match, ok, rejects, strictEqual } from "node:assert/strict";
import { ctlCommand } from "../../cli/ctl/command.ts";
import { listLeaves, printsData } from "../../cli/ctl/testing.ts";
import {
  draftOf,
  findResource,
  findResources,
  newMetadata,
  replaceResource,
} from "../../lib/cosi/typed.ts";
import { DisruptionRequest } from "../../resources/maintenance/disruption.ts";
import { MachineClass } from "../../resources/machine/machine.ts";
import { CLUSTER, DEADLINE_MS, untilInventoried } from "../support/emulated_cluster.ts";
import { TALOS_VERSION, within } from "../support/server_process.ts";
import { type Site, startSite } from "../support/site.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ANNOTATION_MANAGED_BY_GITOPS } from "../../resources/labels.ts";

/** Returns the standard output of a command line, and adds its other lines to `warnings`. */
async function run(endpoint: string, line: string, warnings: string[]): Promise<string> {
  const [{ log, error }, { writeSync }] = [console, Deno.stdout];
  let output = "";
  Object.assign(console, {
    log: (text: string) => output += `${text}\n`,
    error: (text: string) => warnings.push(text),
  });
  Deno.stdout.writeSync = (bytes) => {
    output += new TextDecoder().decode(bytes);
    return bytes.length;
  };
  try {
    const ctl = ctlCommand();
    for (const group of ctl.commands) {
      for (const each of [group, ...group.commands]) each.exitOverride();
    }
    await ctl.parseAsync(["--endpoint", endpoint, ...line.split(" "), "--yes"], { from: "user" });
    return output;
  } finally {
    Object.assign(console, { log, error });
    Deno.stdout.writeSync = writeSync;
    Deno.exitCode = 0;
  }
}

/** These never end, or need accounts or a setup that the tests of their features have. */
const NOT_RUN = [
  ...["source status", "source plan", "provider status", "netboot dnsmasq", "audit"],
  ...["disk recovery-key", "disk passphrase", "serviceaccount token create"],
  ...[
    "serviceaccount token exchange",
    "serviceaccount token list",
    "user list",
    "serviceaccount list",
  ],
];

const NEXT = "1.12.12";

interface Scripted extends Site {
  readonly folder: string;
  readonly warnings: string[];
  ctl(line: string): Promise<string>;
}

async function waiting({ ctl, folder }: Scripted): Promise<void> {
  match(await ctl(`template sync -f ${folder}/t.yaml --wait`), /matches its template/);
  match(await ctl("backup create --timeout 3m"), /created and verified/);
  const [backup] = JSON.parse(await ctl("backup list -o json"));
  ok(backup.sizeBytes > 0 && Date.parse(backup.created) > 0);
  await ctl("rollout pause");
  const upgrade = `fleet upgrade --cluster ${CLUSTER} --talos ${NEXT} --name up --timeout 1s`;
  await rejects(ctl(upgrade), /"up" did not finish in time; it continues/);
  await ctl("rollout skip fleet/up");
  await rejects(ctl("fleet status --timeout 3m"), { code: "failedPrecondition" });
  await rejects(ctl("fleet status --timeout 0"), { code: "failedPrecondition" });
  await ctl("rollout resume");
}

async function reading(
  test: Deno.TestContext,
  { ctl, folder }: Scripted,
  uuid: string,
): Promise<void> {
  const json = async (line: string) => JSON.parse(await ctl(`${line} -o json`));
  const file = `-f ${folder}/t.yaml`;
  const [{ fingerprint }] = await json("jointoken list");
  const values: Record<string, string> = {
    cluster: CLUSTER,
    machine: uuid,
    name: CLUSTER,
    type: "cluster",
    id: CLUSTER,
    patch: "patch",
    token: fingerprint,
    version: TALOS_VERSION,
  };
  const options: Record<string, string> = {
    "apply": `${file} --dry-run`,
    "logs": "--tail 1",
    "machine logs": "--tail 1",
    "cluster window create": "--cron @daily --for 1h",
    "cluster window delete": "--all",
  };
  for (const [words, command] of listLeaves()) {
    if (!printsData(command) || NOT_RUN.includes(words)) continue;
    const needsFile = command.options.some(({ mandatory, short }) => mandatory && short === "-f");
    const line = [
      words,
      ...command.registeredArguments.filter(({ required }) => required)
        .map((argument) => values[argument.name()]),
      ...options[words] ? [options[words]] : needsFile ? [file] : [],
    ].join(" ");
    await test.step(line, async () => {
      strictEqual(typeof await json(line), "object");
      strictEqual(await ctl(`${line} -o jsonpath={"ok"}`), "ok");
    });
  }
}

async function ownedLabels({ ctl, state, warnings }: Scripted): Promise<void> {
  const stored = await findResource(state, Cluster, CLUSTER);
  ok(stored);
  const annotations = { ...stored.metadata.annotations, [ANNOTATION_MANAGED_BY_GITOPS]: "flux" };
  await replaceResource(state, Cluster, stored, { spec: stored.spec, annotations });
  await ctl(`cluster label ${CLUSTER} owned`);
  match(warnings.at(-1) ?? "", /that flux manages: its next run may undo the change/);
}

Deno.test("ctl works in scripts", async (test) => {
  await using cleanup = new AsyncDisposableStack();
  const folder = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(folder, { recursive: true }));
  const site = await startSite(cleanup, 1, {
    versions: { [TALOS_VERSION]: ["1.34.1"], [NEXT]: ["1.34.1"] },
    settings: { etcdBackup: { folder: `${folder}/backups` } },
  });
  const { server, state, world, machines: [machine] } = site;
  ok(machine);
  const { uuid } = machine;
  const warnings: string[] = [];
  const ctl = (line: string) => run(`http://127.0.0.1:${server.apiPort}`, line, warnings);
  const scripted = { ...site, folder, warnings, ctl };
  const json = async (line: string) => JSON.parse(await ctl(`${line} -o json`));
  await untilInventoried(state, uuid);
  await Deno.writeTextFile(`${folder}/patch.yaml`, "machine: {nodeLabels: {a: b}}\n");
  await ctl(
    `cluster create ${CLUSTER} --talos ${TALOS_VERSION} --label env=prod,eu --patch @${folder}/patch.yaml`,
  );
  await ctl(`template export -f ${folder}/t.yaml`);

  await test.step("waits end with their operation or their timeout", () => waiting(scripted));

  await test.step("every command that reads prints data", (test) => reading(test, scripted, uuid));

  await test.step("added fields have numbers, times and labels", async () => {
    const [listed] = await json("machine list");
    strictEqual(listed.memory, `${listed.memoryBytes / 2 ** 30}GiB`);
    deepStrictEqual([listed.talos, listed.talosVersion], [`v${TALOS_VERSION}`, TALOS_VERSION]);
    const shown = await json(`machine show ${listed.name}`);
    strictEqual(shown.labels["omni.sidero.dev/cluster"], CLUSTER);
    strictEqual(shown.blockDevices[0].sizeBytes, shown.diskBytes);
    match(shown.joined, /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ$/);
    match(await ctl(`machine show ${uuid}`), /^Machine set: +one-control-planes$/m);
    const { rolledOut, machines, nodes } = await json("cluster status --wait --timeout 3m");
    deepStrictEqual([rolledOut, machines, nodes[0].uuid], [true, 1, uuid]);
    strictEqual(await ctl("get cluster -o jsonpath={.items[*].metadata.id}"), CLUSTER);
  });

  await test.step("labels select clusters and patches", async () => {
    match(await ctl("cluster list"), /LABELS\n.* env=prod,eu\n$/);
    match(await ctl(`cluster label ${CLUSTER} env=dev eu- tier=1`), /updated/);
    match(await ctl(`cluster label ${CLUSTER} env=dev`), /unchanged/);
    deepStrictEqual(await json(`cluster label ${CLUSTER}`), { labels: { env: "dev", tier: "1" } });
    await within(
      DEADLINE_MS,
      "the list has the label",
      async () => await ctl("cluster list -l env=dev,!eu -o name") === `${CLUSTER}\n`,
    );
    deepStrictEqual(await json("cluster list -l env=prod"), []);
    deepStrictEqual(await json(`patch list -c ${CLUSTER} -l env`), []);
    await rejects(ctl(`cluster label ${CLUSTER} omni.sidero.dev/x=1`), /reserved/);
  });

  await test.step("a label that a GitOps tool may undo gets a warning", () =>
    ownedLabels(scripted));

  await test.step("a deletion that takes too long fails, and continues", async () => {
    const ids = Array.from({ length: 10 }, (_, at) => `class-${at}`);
    for (const id of ids) {
      // Without a finalizer that stays, the server may be faster than the command's first look.
      const metadata = { ...newMetadata(MachineClass, id), finalizers: ["test"] };
      await state.create(draftOf(MachineClass, metadata, { spec: { matchLabels: ["a"] } }));
    }
    await rejects(ctl(`delete machineclass ${ids.join(" ")} --timeout 0`), /continues/);
    const left = await findResources(state, MachineClass);
    deepStrictEqual(left.map(({ metadata }) => metadata.phase), ids.map(() => "tearingDown"));
  });

  await test.step("machine cordon and uncordon change the node", async () => {
    const isCordoned = () =>
      [...world.clusters().values()].flatMap(({ nodes }) =>
        nodes.find(machine.view().hostname) ?? []
      )[0]?.unschedulable;
    match(await ctl(`machine cordon ${uuid}`), /is cordoned: node .* gets no new pods/);
    strictEqual(isCordoned(), true);
    await ctl(`machine uncordon ${uuid}`);
    strictEqual(isCordoned(), false);
  });

  await test.step("a misspelled Job does not replace a hook, and default resets a setting", async () => {
    const setHook = (container: string) =>
      ctl(
        `cluster set ${CLUSTER} --hooks [{"name":"noout","scope":"cluster","before":{"spec":{"template":{"spec":{"containers":[{"name":"a","image":"b",${container}}]}}}}}]`,
      );
    const annotations = async () =>
      (await findResource(state, Cluster, CLUSTER))?.metadata.annotations;
    const before = await annotations();
    await setHook('"command":["true"]');
    await rejects(setHook('"comand":["true"]'), /before Job of hook "noout" is invalid.*comand/);
    match(JSON.stringify(await annotations()), /command/);
    const shown = () =>
      ctl(
        `cluster show ${CLUSTER} -o jsonpath={.maintenance.trialSeconds},{.maintenance.controlPlaneWatchSeconds},{.maintenance.skippedProbes},{.repair}`,
      );
    const defaults = await shown();
    const settings = {
      channel: "patch",
      "deletion-protection": "off",
      trial: "9s",
      "skip-probes": "dns",
      "control-plane-watch": "1s",
      "repair-after": "1h",
    };
    const flagsOf = (value?: string) =>
      Object.entries(settings).map(([name, own]) => `--${name}=${value ?? own}`).join(" ");
    await ctl(`cluster set ${CLUSTER} ${flagsOf()}`);
    match(await shown(), /^9,1,\["dns"\]/);
    await rejects(ctl(`cluster set ${CLUSTER} --replace-after default`), /need --repair-after/);
    await ctl(`cluster set ${CLUSTER} ${flagsOf("Default")} --hooks default`);
    deepStrictEqual([await annotations(), await shown()], [before, defaults]);
  });

  await test.step("cluster reboot says whether it drains, and can be undone", async () => {
    await ctl(`cluster set ${CLUSTER} --drain none --health-checks rook-ceph`);
    const started = await ctl(`cluster reboot ${CLUSTER} --no-wait`);
    match(started, /it reboots, once/);
    doesNotMatch(started, /drain/i);
    strictEqual((await findResource(state, DisruptionRequest, uuid))?.metadata.phase, "running");
    await within(
      DEADLINE_MS,
      "the reboot is listed",
      async () => /"kind": "reboot"/.test(await ctl(`rollout status ${CLUSTER} -o json`)),
    );
    match(await ctl(`rollout undo ${CLUSTER}/reboot`), /The undo has started/);
  });
});
