// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Manages one cluster with `batuta ctl template` and the unmodified omnictl in turn.

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterTemplateRecord } from "../../resources/cluster/handover.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { ClusterMachineConfigPatch } from "../../resources/config/machine_config.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { KubernetesManifestGroupStatus } from "../../resources/kubernetes/manifests.ts";
import {
  ANNOTATION_CLUSTER_LOCKED,
  LABEL_CLUSTER,
  LABEL_MACHINE_SET,
} from "../../resources/labels.ts";
import { DICTIONARY_PATH } from "../../lib/lang/zstd/testing.ts";
import { DEADLINE_MS, untilInventoried } from "../support/emulated_cluster.ts";
import { createResource, listResources, TALOS_VERSION, within } from "../support/server_process.ts";
import { startSite } from "../support/site.ts";
import { openShell } from "../support/manual_shell.ts";
import { buildGoProgram } from "../support/go_program.ts";

const { program = "", reason } = await buildGoProgram("omnictl");

/** Appends to a list, so applying it twice changes the configuration. */
const NAMES = "  - {name: names, inline: {machine: {certSANs: [a.example.org]}}}\n";

/** omnictl compresses a patch of this size. */
const LARGE = `# ${"long ".repeat(500)}\nmachine: {nodeLabels: {size: large}}\n`;

function manifest(name: string): string {
  const object = `{apiVersion: v1, kind: ConfigMap, metadata: {name: ${name}}}`;
  return `    - {name: ${name}, mode: one-time, inline: ${object}}\n`;
}

async function startWorkspace() {
  await using cleanup = new AsyncDisposableStack();
  const { server, world, machines } = await startSite(cleanup, 2, {
    settings: { compression: { download: false, dictionaryPath: DICTIONARY_PATH } },
  });
  const endpoint = `http://127.0.0.1:${server.apiPort}`;
  const shell = await openShell(endpoint, cleanup);
  const runner = shell.start(
    '"$DENO" run -A --no-check --config "$ROOT/deno.json" "$ROOT/tests/support/ctl_runner.ts"',
  );
  for (const { uuid } of machines) await untilInventoried(server.state, uuid);
  const save = (name: string, text: string) => Deno.writeTextFile(`${shell.home}/${name}`, text);
  await Deno.mkdir(`${shell.home}/site`);
  await save("site/large.yaml", LARGE);
  const running = cleanup.move();
  return {
    state: server.state,
    world,
    machines,
    save,
    /** Saves the template. Each argument is inserted at the start of a list or a document. */
    write: ({ patches = "", manifests = "", workers = "", worker = machines[1]?.uuid } = {}) =>
      save(
        "site/t.yaml",
        `kind: Cluster
name: shop
talos: {version: v${TALOS_VERSION}}
kubernetes:
  version: v1.34.1
  manifests:
${manifests}${manifest("seed")}patches:
${patches}${NAMES}  - file: large.yaml
  - {idOverride: alone, inline: {cluster: {discovery: {enabled: false}}}}
---
kind: ControlPlane
machines: [${machines[0]?.uuid}]
---
kind: Workers
${workers}machines: [${worker}]
patches:
${NAMES}`,
      ),
    async ctl(line: string, expected = 0): Promise<string> {
      const writer = runner.child.stdin.getWriter();
      await writer.write(new TextEncoder().encode(`${JSON.stringify(line.split(" "))}\n`));
      writer.releaseLock();
      const [, output = "", code] = await runner.expect(new RegExp("^([^]*?)\n\0(\\d+)\n"));
      strictEqual(Number(code), expected, `${line}\n${output}`);
      return output;
    },
    async omnictl(line: string): Promise<string> {
      const { success, stdout, stderr } = await new Deno.Command(program, {
        args: ["cluster", "template", ...line.split(" ")],
        cwd: shell.home,
        env: { OMNI_ENDPOINT: endpoint, OMNICONFIG: `${shell.home}/config`, HOME: shell.home },
        signal: AbortSignal.timeout(DEADLINE_MS),
      }).output();
      ok(success, `${line}\n${new TextDecoder().decode(stderr)}`);
      return new TextDecoder().decode(stdout);
    },
    [Symbol.asyncDispose]: () => running.disposeAsync(),
  };
}

type Site = Awaited<ReturnType<typeof startWorkspace>>;

async function assertNoDiff({ ctl, omnictl }: Site, file = "site/t.yaml"): Promise<void> {
  strictEqual(await ctl(`template diff -f ${file}`), "");
  strictEqual(await omnictl(`diff -f ${file}`), "");
}

function callsOf({ machines }: Site, name: string): number[] {
  return machines.map(({ calls }) => calls.get(name) ?? 0);
}

async function patchIds({ state }: Site): Promise<string[]> {
  return (await listResources(state, ConfigPatch)).map(({ metadata }) => metadata.id);
}

/** The new patch repeats a setting, so that the machines' configurations stay the same. */
const INSERTED = {
  patches: "  - {name: first, inline: {machine: {nodeLabels: {size: large}}}}\n",
  manifests: manifest("first"),
};

const STEPS: Readonly<Record<string, (site: Site) => Promise<void>>> = {
  "a refused sync names the line and writes nothing": async (site) => {
    await site.write({ workers: "annotations: {batuta.altlinux.org/drain-timeout: soon}\n" });
    match(await site.ctl("template sync -f site/t.yaml", 1), /site\/t\.yaml:\d+: .*drain-timeout/);
    deepStrictEqual(await listResources(site.state, Cluster), []);
  },
  "apply creates the cluster of a template, and omnictl sees no difference": async (site) => {
    await site.write();
    match(await site.ctl("diff -f site", 1), /shop-workers created/);
    await site.ctl("apply -f site");
    await assertNoDiff(site);
    await site.ctl(`template status -f site/t.yaml --timeout ${DEADLINE_MS}ms`);
  },
  "there is no difference after a sync by omnictl, nor to either export": async (site) => {
    match(await site.omnictl("sync -f site/t.yaml"), /^\* updating .*large\.yaml\)\n$/);
    await assertNoDiff(site);
    strictEqual(await site.ctl("template sync -f site"), "cluster shop matches its template\n");
    await site.ctl("template export -f ours.yaml");
    await site.omnictl("export -c shop -o theirs.yaml");
    for (const file of ["ours.yaml", "theirs.yaml"]) await assertNoDiff(site, file);
  },
  "inserted items change no configuration and repeat no one-time manifest": async (site) => {
    const { state, world } = site;
    const objects = [...world.clusters().values()][0]?.objects.all ?? new Map();
    const areApplied = async (...ids: string[]) => {
      const statuses = await listResources(state, KubernetesManifestGroupStatus);
      return statuses.map(({ metadata }) => metadata.id).join() === ids.join() &&
        statuses.every(({ spec }) => spec.sha256 !== "" && spec.objects[0]?.state === "applied");
    };
    await within(DEADLINE_MS, "the manifest is applied", () => areApplied("200-cluster-shop-seed"));
    ok(objects.delete("ConfigMap/default/seed"));
    const listVersions = async () =>
      (await listResources(state, ClusterMachineConfigPatch)).map(({ metadata }) =>
        metadata.version
      );
    const [applied, lists] = [callsOf(site, "ApplyConfiguration"), await listVersions()];
    const earlier = await patchIds(site);
    await site.write(INSERTED);
    await site.ctl("template sync -f site/t.yaml");
    await within(
      DEADLINE_MS,
      "the new patches and manifests are in use",
      async () =>
        await areApplied("200-cluster-shop-first", "201-cluster-shop-seed") &&
        (await listResources(state, ClusterMachineConfigPatch))
          .every(({ spec }) => spec.patchIds.join().includes("first")),
    );
    // One new version means that no list had a patch twice, or lacked one.
    deepStrictEqual(await listVersions(), lists.map((each) => each + 1));
    deepStrictEqual(["first", "seed"].map((name) => objects.has(`ConfigMap/default/${name}`)), [
      true,
      false,
    ]);
    // omnictl would number the patches anew.
    strictEqual(await site.ctl("template diff -f site/t.yaml"), "");
    deepStrictEqual((await patchIds(site)).filter((id) => !id.includes("first")), earlier);
    await site.ctl(`template status -f site/t.yaml --timeout ${DEADLINE_MS}ms`);
    deepStrictEqual(callsOf(site, "ApplyConfiguration"), applied);
  },
  "a sync keeps the cluster's lock and a hand-made patch": async (site) => {
    const data = "machine: {nodeLabels: {size: large}}";
    await createResource(site.state, ConfigPatch, "500-hand", { data }, {
      [LABEL_CLUSTER]: "shop",
    });
    await site.ctl("cluster lock shop");
    await site.write({ manifests: INSERTED.manifests });
    match(await site.ctl("template sync -f site/t.yaml"), /kept: ConfigPatch 500-hand/);
    const [cluster] = await listResources(site.state, Cluster);
    ok(ANNOTATION_CLUSTER_LOCKED in (cluster?.metadata.annotations ?? {}));
    match((await patchIds(site)).join(), /500-hand/);
    await site.ctl("cluster unlock shop");
    await site.ctl("template sync --prune -f site/t.yaml");
    await assertNoDiff(site);
  },
  "renaming a worker set keeps its machine": async (site) => {
    await site.write({ manifests: INSERTED.manifests, workers: "name: big\n" });
    match(await site.ctl("template sync -f site/t.yaml"), /shop-big, without a wipe/);
    doesNotMatch((await patchIds(site)).join(), /workers/);
    const nodes = await listResources(site.state, MachineSetNode);
    deepStrictEqual(nodes.map(({ metadata }) => metadata.labels[LABEL_MACHINE_SET]).sort(), [
      "shop-big",
      "shop-control-planes",
    ]);
    deepStrictEqual(callsOf(site, "Reset"), [0, 0]);
    await assertNoDiff(site);
  },
  "removing a worker needs consent": async (site) => {
    await site.write({ manifests: INSERTED.manifests, workers: "name: big\n", worker: "" });
    match(await site.ctl("template sync -f site/t.yaml", 1), /DATA LOSS[^]*--allow-wipe/);
    strictEqual((await listResources(site.state, MachineSetNode)).length, 2);
    await site.ctl("template sync --allow-wipe -f site/t.yaml");
    deepStrictEqual(callsOf(site, "Reset"), [0, 1]);
    await assertNoDiff(site);
  },
  "delete removes the cluster and its record": async (site) => {
    strictEqual((await listResources(site.state, ClusterTemplateRecord)).length, 1);
    await site.ctl("cluster set shop --deletion-protection off");
    await site.ctl("template delete -f site/t.yaml");
    for (const type of [Cluster, ClusterTemplateRecord, ConfigPatch]) {
      deepStrictEqual(await listResources(site.state, type), []);
    }
    match(await site.ctl("template delete -f site/t.yaml"), /does not exist/);
  },
};

Deno.test({
  name: `ctl and omnictl manage one cluster from the same template${
    reason === undefined ? "" : ` (skipped: ${reason})`
  }`,
  ignore: reason !== undefined,
  async fn(test) {
    await using site = await startWorkspace();
    for (const [name, step] of Object.entries(STEPS)) {
      if (!await test.step(name, () => step(site))) break;
    }
  },
});
