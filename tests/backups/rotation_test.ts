// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import {
  deepStrictEqual,
  match,
  notStrictEqual,
  ok,
  rejects,
  strictEqual,
} from "node:assert/strict";
import { findResource } from "../../lib/cosi/typed.ts";
import {
  ClusterSecretsRotationStatus,
  RotateKubernetesCA,
} from "../../resources/rotation/rotation.ts";
import { readMachineConfig } from "../../lab/machine_config.ts";
import { buildGo } from "../support/go_program.ts";
import { hasProgram } from "../support/lab_server.ts";
import { CLUSTER, isReady } from "../support/emulated_cluster.ts";
import { createResource } from "../support/server_process.ts";
import { type BackupSite, startBackupSite } from "../support/backup_site.ts";

/** Asserts that all machines trust the same single CA of each kind, and returns those CAs. */
function authorities({ controlPlanes, worker }: BackupSite): Record<string, string | undefined> {
  const [first = {}, ...others] = [worker, ...controlPlanes].map(({ config = "" }) => {
    const { facts, trustedKubernetesCas } = readMachineConfig(config);
    deepStrictEqual([facts.acceptedOsCas, trustedKubernetesCas], [[], facts.kubernetesCa?.crt]);
    return { "talos-ca": facts.osCa?.crt, "kubernetes-ca": trustedKubernetesCas };
  });
  for (const other of others) deepStrictEqual(other, first);
  return first;
}

async function rotatesByStockClient(site: BackupSite): Promise<void> {
  const home = await Deno.makeTempDir();
  const boots = () => [site.worker, ...site.controlPlanes].map(({ bootId }) => bootId);
  const booted = boots();
  try {
    await buildGo("omnictl", `${home}/omnictl`);
    for (const authority of ["talos-ca", "kubernetes-ca"]) {
      const before = authorities(site);
      const { code, stdout, stderr } = await new Deno.Command(`${home}/omnictl`, {
        args: ["cluster", "secret", "rotate", authority, "-n", CLUSTER, "--wait", "-t", "5m"],
        env: {
          OMNI_ENDPOINT: `http://127.0.0.1:${site.server.apiPort}`,
          OMNICONFIG: `${home}/config`,
          HOME: home,
        },
      }).output();
      const said = new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr);
      strictEqual(code, 0, said);
      match(said, /is completed/);
      const after = authorities(site);
      deepStrictEqual(Object.keys(after).filter((name) => after[name] !== before[name]), [
        authority,
      ]);
    }
    deepStrictEqual(boots(), booted);
  } finally {
    await Deno.remove(home, { recursive: true });
  }
}

async function waitsAndResumes(site: BackupSite): Promise<void> {
  const { server: { state }, worker } = site;
  const before = authorities(site);
  const status = async () =>
    (await findResource(state, ClusterSecretsRotationStatus, CLUSTER))?.spec;
  await worker.powerOff();
  await site.run(0, "rotate", "Talos", "--no-wait");
  await site.until(
    "the worker is named",
    async () => (await status())?.step.includes(worker.uuid) === true,
  );
  await rejects(
    createResource(state, RotateKubernetesCA, CLUSTER, {}),
    /has a CA rotation in progress/,
  );
  worker.powerOn();
  await site.until(
    "a control plane has the new authority",
    () =>
      site.controlPlanes.some(({ config = "" }) =>
        readMachineConfig(config).facts.osCa?.crt !== before["talos-ca"]
      ),
  );
  await site.kill();
  await site.until("the rotation has ended", async () => (await status())?.status === "");
  notStrictEqual(authorities(site)["talos-ca"], before["talos-ca"]);
  ok(!site.server.logLines.join().includes("PRIVATE KEY"));
}

Deno.test("CAs are rotated in a running cluster", async (t) => {
  await using site = await startBackupSite(3, {});
  if (
    !await t.step(
      "the rotation reports a machine that is off, and survives a server kill",
      () => waitsAndResumes(site),
    )
  ) return;
  await t.step({
    name: "the stock client waits for each rotation, and no machine reboots (needs Go)",
    ignore: !hasProgram("go", "version"),
    fn: () => rotatesByStockClient(site),
  });
  await t.step("a worker that reboots gets a certificate and is watched again", async () => {
    const { worker, server } = site;
    await worker.powerOff();
    const watches = worker.calls.get("State/Watch");
    worker.powerOn();
    await site.until(
      "it is followed",
      async () =>
        worker.calls.get("State/Watch") !== watches && worker.view().isReady &&
        await isReady(server.state),
    );
  });
});
