// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta check` on an emulated self-managed cluster, which records every call. @module */

import assert from "node:assert/strict";
import { dirname, join } from "node:path";
import { newBundle, renderConfig } from "../../talos/config/convert/testing.ts";
import { formatCheckReport } from "../../cli/check/print.ts";
import { exitCodeOfReport } from "../../cli/check/report.ts";
import { type ClusterCheckOptions, reportOnCluster } from "../../cli/check/run.ts";
import { readAccess } from "../../cli/ctl/adoption/access.ts";
import { applyWithoutReboot, findNodes } from "../../cli/ctl/adoption/nodes.ts";
import { applyPatches } from "../../talos/config/patch/patch.ts";
import { paceAt } from "../../lab/machine_core.ts";
import { type StandaloneCluster, startStandaloneCluster } from "../../lab/standalone.ts";
import { batutaCommand } from "../support/program.ts";
import { fullTest } from "../support/full_tier.ts";
import { configFacts, parseDocuments } from "../../talos/config/documents.ts";
import {
  issueKubernetesAdminCertificate,
  issueTalosClientCertificate,
} from "../../talos/config/secrets/certificates.ts";
import { writeKubeconfig } from "../../talos/config/secrets/kubeconfig.ts";
import { writeTalosconfig } from "../../talos/config/secrets/talosconfig.ts";

const DAY_MS = 86_400_000;
const SECRETS_PATCH = `machine:
  env: {SITE: hidden-in-a-variable}
  files: [{path: /var/a, op: create, content: hidden-in-a-file}]`;
const BAD_API_SERVER = "cluster: {apiServer: {extraArgs: {no-such-flag: '1'}}}";
const NO_DISCOVERY = "cluster: {discovery: {enabled: false}}";

/** The emulator counts a GET as `Kubernetes`, and any other method as `KubernetesWrite`. */
const READS = [
  "EtcdAlarmList",
  "EtcdMemberList",
  "EtcdStatus",
  "Kubernetes",
  "State/Get",
  "State/List",
  "Version",
];
/** The emulator also counts the calls that a node makes itself. */
const OUTGOING = ["discovery", "ntp", "trustd", "refused etcd join"];

type Options = Partial<ClusterCheckOptions>;

function fixtureOf(cluster: StandaloneCluster, folder: string) {
  const file = (text: string): string => {
    const path = Deno.makeTempFileSync({ dir: folder });
    Deno.writeTextFileSync(path, text);
    return path;
  };
  const talosconfig = file(cluster.talosconfig);
  const config = cluster.machines[0]?.config ?? "";
  /** Runs the check, and asserts its exit code, some lines, and the absence of secrets. */
  const expect = async (options: Options, code: number, lines: RegExp[], nowMs = Date.now()) => {
    const report = await reportOnCluster({ talosconfig, answerMs: 60_000, ...options }, nowMs);
    const text = formatCheckReport(report);
    for (const line of lines) assert.match(text, line);
    assert.equal(exitCodeOfReport(report), code, text);
    const keys = config.match(/(?<=(?:key|token|[sS]ecret): )\S{16,}/g) ?? [];
    assert.ok(keys.length >= 8);
    for (const secret of [...keys, "hidden-"]) {
      assert.ok(!JSON.stringify(report).includes(secret), text);
    }
    return text;
  };
  return { cluster, file, talosconfig, config, expect };
}

type Fixture = ReturnType<typeof fixtureOf>;

async function passesHealthyCluster({ cluster, file, expect }: Fixture): Promise<void> {
  const patch = [file(SECRETS_PATCH.replaceAll("in-a", "in-another"))];
  await expect({ patch, talos: "1.13.2", kubernetes: "1.35.0" }, 0, [
    /time server/,
    /warning +[\w-]+: .*DHCP lease/,
    /leads to only one control plane/,
    /of its quota of 2/,
    /WireGuard tunnel/,
    /Talos reboots the node/,
    /not checked: 0/,
  ]);
  await expect({ nodes: cluster.addresses.slice(0, 1) }, 0, [/not checked +etcd's quorum/]);
}

async function previewsPatches({ file, expect }: Fixture): Promise<void> {
  const cases: [patch: string, code: number, ...RegExp[]][] = [
    [
      "machine:\r\n  sysctls: {vm.swappiness: '1'}\r\n",
      0,
      /all 4 nodes: .* without a reboot/,
      /^\+ +vm.swappiness/m,
    ],
    ["machine: {}", 0, /change nothing/],
    ["machine: {kubelet: {extraArgs: {api-token: hidden-in-a-flag}}}", 1, /^\+ +api-token/m],
    ["machine: {pasword: hidden-by-a-typo}", 1, /SERIOUS .*pasword/],
    ["machine: {token: hidden-token.0123456789}", 3, /not checked .*machine.token/],
    ["machine: {nodeLabels: {'a b': c}}", 1, /SERIOUS .*a b/],
    ["machine: {kubelet: {extraConfig: {maxPods: many}}}", 1, /SERIOUS .*maxPods/],
    [
      "machine: {systemDiskEncryption: {state: {provider: luks2, keys: [{slot: 0, static: {passphrase: hidden-phrase}}]}}}",
      1,
      /SERIOUS .*STATE/,
    ],
    [
      "machine: {network: {interfaces: [{interface: eth1, addresses: [192.0.2.5/24]}]}}",
      1,
      /several machines would have the address 192.0.2.5/,
    ],
  ];
  for (const [patch, code, ...lines] of cases) await expect({ patch: [file(patch)] }, code, lines);
  const patchWorker = [`@${file("machine: {nodeLabels: {a: b}}")}`];
  await expect({ patchWorker }, 0, [/^Diff of [\w-]+$/m]);
}

async function previewsRenderings({ cluster, file, expect }: Fixture): Promise<void> {
  const folder = dirname(file(""));
  const [first, , , worker] = cluster.machines;
  assert.ok(first && worker);
  const render = (name: string, config = "", ...patches: string[]): string => {
    const path = join(folder, `${name}.yaml`);
    Deno.writeTextFileSync(path, `# Rendered.\n${applyPatches(config, patches)}`);
    return path;
  };
  render("controlplane", first.config);
  const name = `lab-${worker.view().hostname}`;
  render(name, worker.config);
  const same = await expect({ config: [folder] }, 0, [/nodes with a file: 4, changed: 0/]);
  assert.doesNotMatch(same, /The change|Diff of/);

  const single = render(name, worker.config, "machine: {files: {$patch: delete}}");
  await expect({ config: [single] }, 0, [
    /warning +[\w-]+: Talos reboots the node for the change of machine.files/,
    /info .*no file is for the node/,
    /^- +path: \/var\/a/m,
  ]);
  const byAddress = render(
    cluster.addresses[3] ?? "",
    worker.config,
    "{apiVersion: v1alpha1, kind: EnvironmentConfig, variables: {A: hidden-value}}",
  );
  await expect({ config: [byAddress] }, 1, [/SERIOUS .*EnvironmentConfig: .*requires Talos 1.13/]);
  await expect({ config: [byAddress], talos: "1.13.2" }, 0, [
    /and 1.13.2 accepts it\n +Upgrade Talos before/,
  ]);
  const foreign = render(name, renderConfig(await newBundle(), "worker", [], "v1.12.11"));
  await expect({ config: [foreign] }, 1, [/SERIOUS .*other keys and certificates than the nodes/]);
}

/** Also finds the talosconfig and its context as talosctl does. */
async function commentsAsCommand({ cluster, talosconfig }: Fixture): Promise<void> {
  const run = (context: string) =>
    batutaCommand({
      args: ["check", "--context", context, "-o", "markdown"],
      env: { TALOSCONFIG: talosconfig },
    }).output();
  const { code, stdout } = await run(cluster.name);
  assert.match(new TextDecoder().decode(stdout), /^### batuta check: nothing serious\n/);
  assert.deepEqual([code, (await run("other")).code], [0, 3]);
}

async function previewsUpgrades({ expect }: Fixture): Promise<void> {
  await expect({ talos: "v1.13.2", kubernetes: "1.35.0" }, 0, [
    /reboots from Talos 1.12.11 into 1.13.2/,
    /^\+.*kubelet:v1.35.0/m,
  ]);
  await expect({ talos: "1.12.1", kubernetes: "1.36.0" }, 1, [
    /SERIOUS .*downgrade of Talos/,
    /SERIOUS .*cannot skip a minor/,
  ]);
  await assert.rejects(expect({ talos: "latest" }, 2, []), /must be a full version/);
}

/** A talosconfig with the role `os:reader` that names only the first node, and a kubeconfig. */
async function readerOf({ cluster, config, file }: Fixture) {
  const { osCa, kubernetesCa } = configFacts(parseDocuments(config));
  assert.ok(osCa?.key && kubernetesCa?.key);
  const validity = { nowMs: Date.now(), lifetimeMs: 100 * DAY_MS };
  const client = await issueTalosClientCertificate({ ...osCa, key: osCa.key }, {
    roles: ["os:reader"],
    ...validity,
  });
  const first = cluster.addresses.slice(0, 1);
  const contexts = new Map([["a", { endpoints: first, nodes: first, ca: osCa.crt, client }]]);
  const admin = await issueKubernetesAdminCertificate(
    { ...kubernetesCa, key: kubernetesCa.key },
    validity,
  );
  const kubeconfig = file(
    writeKubeconfig({
      clusterName: "a",
      server: cluster.endpoint,
      ca: kubernetesCa.crt,
      user: { kind: "certificate", client: admin },
    }),
  );
  return { talosconfig: file(writeTalosconfig({ context: "a", contexts })), kubeconfig };
}

async function limitsReaders(fixture: Fixture): Promise<void> {
  const { expect } = fixture;
  const { talosconfig, kubeconfig } = await readerOf(fixture);
  const text = await expect({ talosconfig }, 0, [
    /not checked .*disk keys/,
    /not checked .*PodDisruptionBudgets: pass --kubeconfig/,
    /not checked +the quota/,
  ]);
  assert.deepEqual(text.match(/(?<=^ {2}ok +)\S+ \S+ \w+/gm), [
    "etcd keeps its",
    "etcd has no",
    "of 5 certificates",
  ]);
  await expect({ talosconfig, kubeconfig, kubernetes: "1.35.0" }, 3, [
    /ok +every node answers/,
    /not checked .*diff and risks/,
  ]);
  await expect(
    { talosconfig },
    1,
    [/SERIOUS +the talosconfig's certificate expires/],
    Date.now() + 98 * DAY_MS,
  );
  await assert.rejects(
    expect({ talosconfig }, 3, [], Date.now() + 101 * DAY_MS),
    /expired on .*talosctl gen config/,
  );
}

async function findsFaults({ cluster, expect }: Fixture): Promise<void> {
  const [world] = cluster.world.clusters().values();
  assert.ok(world);
  world.pods.deploy({ namespace: "shop", name: "db", replicas: 1, minAvailable: 1 });
  await expect({}, 0, [
    /shop\/db can never allow an eviction/,
    /every ready pod of .*shop\/db/,
    /no other node .*shop\/db/,
  ]);
  world.databases.write(3 * 1024 ** 3);
  await cluster.machines[0]?.powerOff();
  await expect({}, 1, [
    /SERIOUS .*NOSPACE/,
    /SERIOUS +etcd would lose its quorum/,
    /its port 50000/,
  ]);
}

async function findsUnlistedNodes(fixture: Fixture): Promise<void> {
  const { talosconfig, kubeconfig } = await readerOf(fixture);
  await fixture.expect({ talosconfig }, 0, [/ok +etcd keeps its quorum/]);
  await fixture.expect({ talosconfig, kubeconfig }, 0, [/ok +every node answers/, / worker /]);
}

async function findsUnhealthyNodes(fixture: Fixture): Promise<void> {
  const { cluster, expect } = fixture;
  const { talosconfig } = await readerOf(fixture);
  cluster.machines[1]?.failService("kubelet");
  await expect({ talosconfig }, 1, [/SERIOUS .*kubelet not running/]);
  cluster.machines[3]?.fillVar(90);
  await eventually(() => expect({}, 1, [/SERIOUS .*the Node has DiskPressure/]));
}

async function findsUnlistedDeadMember(fixture: Fixture): Promise<void> {
  const { cluster, expect } = fixture;
  const { talosconfig } = await readerOf(fixture);
  await cluster.machines[2]?.powerOff();
  await expect({ talosconfig }, 1, [
    /SERIOUS +the member \w+ "[\w-]+" does not answer/,
    /SERIOUS +etcd would lose its quorum/,
  ]);
  await expect({ talosconfig, nodes: cluster.addresses.slice(0, 1) }, 0, []);
}

async function findsDeadApiServers(fixture: Fixture): Promise<void> {
  const { cluster, expect } = fixture;
  const { talosconfig } = await readerOf(fixture);
  const access = await readAccess({ talosconfig: fixture.talosconfig }, Date.now());
  using found = await findNodes({ ...access, nodes: cluster.addresses.slice(0, 3) });
  for (const node of found.nodes) {
    await applyWithoutReboot(node, applyPatches(node.config, [BAD_API_SERVER]));
    const refused = new RegExp(`SERIOUS +kube-apiserver refuses .*${node.address}:6443`);
    await eventually(() => expect({}, 1, [refused, /SERIOUS .*kube-apiserver-\S+ not ready/]));
  }
  await expect({ talosconfig }, 1, [/SERIOUS .*kube-apiserver-\S+ not ready/]);
}

async function asksEveryEndpoint({ cluster, talosconfig, expect }: Fixture): Promise<void> {
  const access = await readAccess({ talosconfig }, Date.now());
  using found = await findNodes({ ...access, nodes: access.endpoints.slice(0, 1) });
  const [first] = found.nodes;
  assert.ok(first && access.endpoints.length > 1);
  await applyWithoutReboot(first, applyPatches(first.config, [BAD_API_SERVER]));
  const refused = new RegExp(`SERIOUS +kube-apiserver refuses .*${first.address}:6443`);
  await eventually(() => expect({}, 1, [refused, new RegExp(`${cluster.addresses[3]} +worker`)]));
}

/** Repeats an assertion until the emulated cluster has reacted. */
async function eventually(assertion: () => Promise<unknown>): Promise<void> {
  const deadline = AbortSignal.timeout(30_000);
  for (;;) {
    try {
      return void await assertion();
    } catch (error) {
      if (deadline.aborted) throw error;
    }
  }
}

async function runsAsCommand({ talosconfig }: Fixture): Promise<void> {
  const run = (...args: string[]) =>
    batutaCommand({ args: ["check", "--talosconfig", ...args] }).output();
  const { code, stdout } = await run(talosconfig, "--kubernetes", "1.36.0", "-o", "json");
  const { findings } = JSON.parse(new TextDecoder().decode(stdout));
  assert.deepEqual([code, findings.at(-1).code], [1, "KubernetesPreCheckFailed"]);
  assert.equal((await run(`${talosconfig}.missing`)).code, 3);
}

type Step = (fixture: Fixture) => Promise<void> | void;

/** Runs the steps on a new cluster. */
async function onCluster(patches: readonly string[], ...steps: Step[]): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const folder = cleanup.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const cluster = cleanup.use(
    await startStandaloneCluster({
      controlPlanes: 3,
      workers: 1,
      pace: paceAt(100),
      patches: [SECRETS_PATCH, ...patches],
      hardware: ({ index }) => ({ isLeased: index === 1 }),
    }),
  );
  for (const step of steps) await step(fixtureOf(cluster, folder));
}

/** Asserts that no call was a write or a dry run. */
function hasOnlyRead({ cluster }: Fixture): void {
  const calls = new Set(cluster.machines.flatMap(({ calls }) => [...calls.keys()]));
  assert.deepEqual([...calls.difference(new Set([...READS, ...OUTGOING]))], []);
  assert.ok(calls.has("Kubernetes") && calls.has("EtcdStatus"));
}

Deno.test("check reports on a cluster with each role, and only reads", () =>
  onCluster([], passesHealthyCluster, limitsReaders, findsFaults, hasOnlyRead));

Deno.test("check finds the members of etcd and their faults without discovery", () =>
  onCluster(
    [NO_DISCOVERY],
    findsUnlistedNodes,
    findsUnlistedDeadMember,
    findsUnhealthyNodes,
    hasOnlyRead,
  ));

Deno.test("check previews rendered configurations, and only reads", () =>
  onCluster([], previewsRenderings, commentsAsCommand, hasOnlyRead));

Deno.test("check fails while API servers are down", () => onCluster([], findsDeadApiServers));

Deno.test("check finds the nodes without discovery while the first API server is down", () =>
  onCluster([NO_DISCOVERY], asksEveryEndpoint));

fullTest(
  "check previews patches and upgrades, and only reads",
  () => onCluster([], previewsPatches, previewsUpgrades, runsAsCommand, hasOnlyRead),
);
