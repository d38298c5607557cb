// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// The image checks of a real server, which reads the installers and kernel arguments of emulated machines.

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { findResource, findResources, putResource } from "../../lib/cosi/typed.ts";
import { paceAt } from "../../lab/machine_core.ts";
import { startStandaloneCluster } from "../../lab/standalone.ts";
import { createWorld } from "../../lab/world.ts";
import { RiskVerdict } from "../../proto/gen/batuta/risk_pb.ts";
import { MachineUpgrade } from "../../resources/machine/machine_upgrade.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { ClusterRiskStatus, RiskAcknowledgement } from "../../resources/risk/risk.ts";
import { KernelArgs } from "../../resources/talos/kernel_args.ts";
import {
  CLUSTER,
  createCluster,
  DEADLINE_MS,
  isReady,
  startTestMachine,
} from "../support/emulated_cluster.ts";
import {
  createResource,
  ctl,
  type ServerProcess,
  startServerProcess,
  within,
} from "../support/server_process.ts";
import { PACE } from "../support/talos_site.ts";

const ADDRESS = "ip=192.0.2.7::192.0.2.1:255.255.255.0::eth0";

async function run(server: ServerProcess, exitCode: number, ...args: string[]): Promise<string> {
  const [code, output] = await ctl(server, ...args);
  strictEqual(code, exitCode, output);
  return output;
}

/** Waits until a risk holds a change back, and returns its ID. */
async function untilHeld({ state }: ServerProcess, cluster: string, code: string): Promise<string> {
  let id = "";
  await within(DEADLINE_MS, code, async () => {
    id = (await findResource(state, ClusterRiskStatus, cluster))?.spec.risks
      .find((risk) => risk.code === code && risk.verdict === RiskVerdict.UNACKNOWLEDGED)?.id ?? "";
    return id !== "";
  });
  return id;
}

Deno.test("a risky image waits for consent", async (t) => {
  await using server = await startServerProcess({
    versions: { "1.12.11": ["1.34.1"], "1.12.12": ["1.34.1"] },
  });
  const { state } = server;
  const upgrade = (exitCode: number, cluster: string, ...args: string[]) =>
    run(server, exitCode, "cluster", "upgrade", cluster, "--timeout", "4m", ...args);
  const untilNoAcknowledgement = () =>
    within(
      DEADLINE_MS,
      "the acknowledgement is used up",
      async () => (await findResources(state, RiskAcknowledgement)).length === 0,
    );
  const step = async (name: string, body: () => Promise<void>) => ok(await t.step(name, body));
  const kernelArgs = `${server.kernelArgs} ${ADDRESS}`;
  await using machine = startTestMachine(server, createWorld(), { pace: PACE, kernelArgs });

  await step("a first installation waits for the address of the boot media", async () => {
    await createCluster(state, [machine.uuid], []);
    await createResource(state, ClusterMaintenance, CLUSTER, { controlPlaneWatch: "0s" });
    await untilHeld(server, CLUSTER, "ImageLosesArguments");
    await within(
      DEADLINE_MS,
      "the installation reports the risk",
      async () =>
        /lack the kernel argument ip/.test((await ctl(server, "explain", "cluster", CLUSTER))[1]),
    );
    deepStrictEqual([machine.installation, machine.view().stage], [undefined, "maintenance"]);
    await putResource(state, KernelArgs, { id: machine.uuid, spec: { args: [ADDRESS] } });
    await within(DEADLINE_MS, "the cluster is ready", () => isReady(state));
    ok(machine.installation?.kernelArgs?.includes(ADDRESS));
    strictEqual(machine.installation?.other, undefined);
  });

  await step("a signed image is replaced by a signed one, without Secure Boot too", async () => {
    const { installation } = machine.disk;
    ok(installation);
    const image = installation.image.replace("-installer/", "-installer-secureboot/");
    machine.disk.installation = { ...installation, image };
    const { bootId, config } = machine;
    machine.reboot();
    await within(DEADLINE_MS, "the machine is back", () => {
      return machine.bootId !== bootId && machine.view().stage === "running";
    });
    doesNotMatch(await upgrade(0, CLUSTER, "--talos", "1.12.12"), /Risk/);
    match(machine.installation?.image ?? "", /-secureboot\/\w+:v1.12.12$/);
    ok(machine.config === config, "the configuration is as before");
  });

  await step("an adopted machine keeps its custom installer until a user agrees", async () => {
    await using own = await startStandaloneCluster({
      name: "board",
      workers: 0,
      pace: paceAt(100),
      schematic: false,
      contract: "v1.11",
      patches: ["machine: {install: {image: 'registry.example/boards/installer:latest'}}"],
    });
    const talosconfig = server.configPath.replace(/[^/]+$/, "talosconfig");
    await Deno.writeTextFile(talosconfig, own.talosconfig);
    const adopt = ["cluster", "adopt", "--talosconfig", talosconfig, "--yes"];
    match(await run(server, 0, ...adopt, "--keep-locked"), /installer is a custom image/);
    await createResource(state, ClusterMaintenance, "board", { controlPlaneWatch: "0s" });
    await run(server, 0, ...adopt);
    const [board] = own.machines;
    const refusal = await upgrade(1, "board", "--talos", "1.12.12");
    match(refusal, /installed from registry.example\/boards\/installer, /);
    strictEqual(board?.installation?.schematic, "");
    // The controller goes on only if it finds the risk with the ID of the preview.
    const id = /--accept-risk (\S+)/.exec(refusal)?.[1] ?? "";
    await upgrade(0, "board", "--talos", "1.12.12", "--accept-risk", id);
    strictEqual(board?.view().version, "v1.12.12");
    // With this contract, GRUB does not get the command line of the image.
    match(board?.installation?.schematicText ?? "", /siderolink\.api/);
    strictEqual(board?.installation?.kernelArgs, "");
    await untilNoAcknowledgement();
    const upgrades = await findResources(state, MachineUpgrade);
    deepStrictEqual(upgrades.flatMap(({ spec }) => spec.imageRisks), []);
  });

  await step("an installer with a version in its tag is upgraded from its repository", async () => {
    await using own = await startStandaloneCluster({
      name: "own",
      pace: paceAt(100),
      schematic: false,
      patches: ["machine: {install: {image: 'registry.example/boards/installer:v1.12.11'}}"],
    });
    const talosconfig = server.configPath.replace(/[^/]+$/, "talosconfig");
    await Deno.writeTextFile(talosconfig, own.talosconfig);
    const adopt = ["cluster", "adopt", "--talosconfig", talosconfig, "--yes"];
    match(await run(server, 0, ...adopt, "--keep-locked"), /installer-image \(all nodes\)/);
    await createResource(state, ClusterMaintenance, "own", { controlPlaneWatch: "0s" });
    await run(server, 0, ...adopt);
    doesNotMatch(await upgrade(0, "own", "--talos", "1.12.12"), /Risk/);
    strictEqual(own.machines[0]?.installation?.image, "registry.example/boards/installer:v1.12.12");
  });
});
