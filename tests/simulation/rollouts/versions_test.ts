// SPDX-License-Identifier: AGPL-3.0-or-later

/** No version goes down without consent, and a staged upgrade takes its steps in order. @module */

import { deepStrictEqual, doesNotMatch, match, strictEqual } from "node:assert/strict";
import { EtcdBackup } from "../../../resources/backup/etcd_backups.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { RiskAcknowledgement } from "../../../resources/risk/risk.ts";
import { StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { OfferedTalosVersion, TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";
import type { Fixture } from "../world/fixture.ts";
import { MINUTE_MS } from "../world/site.ts";
import { expectOutput, fullScenario, has, scenario, settle } from "./scenario.ts";

const ALONE = { workers: 0 };
const FAILED = { outcome: "failed" } as const;
const UPGRADE = "cluster upgrade one";

async function offer({ site }: Fixture, talos: string[], kubernetes: string[]): Promise<void> {
  for (const version of talos) {
    await site.user.put(OfferedTalosVersion, version, {
      spec: { version, compatibleKubernetesVersions: ["1.34.1", ...kubernetes] },
    });
  }
}

scenario("no change undoes the Kubernetes upgrade of another tool", async (fixture) => {
  const { site, world } = fixture;
  const machine = fixture.machine("cp-1");
  const hasDrift = (): boolean =>
    Boolean(world.get(ClusterMachineConfigStatus, machine.id).spec.drift);
  await offer(fixture, ["1.13.0"], ["1.34.2", "1.34.3"]);
  fixture.editByHand("cp-1", (text) => text.replaceAll(":v1.34.1", ":v1.34.3"));
  await site.until("the drift is reported", hasDrift);
  await expectOutput(
    fixture,
    "patch create rack --cluster one --file FILE",
    /installed Kubernetes 1.34.3.* downgrade to 1.34.1/,
    { ...FAILED, file: "machine: {nodeLabels: {rack: east}}" },
  );
  await expectOutput(fixture, `${UPGRADE} --kubernetes 1.34.2`, /downgrade to 1.34.2/, FAILED);
  doesNotMatch(await fixture.ctl(`${UPGRADE} --kubernetes 1.34.3`), /downgrade|drift/);
  await settle(fixture, "the drift ends", () => !hasDrift());
  strictEqual(has(":v1.34.1")(machine), false);
}, ALONE);

scenario("an upgrade to the version of another tool undoes no other drift", async (fixture) => {
  const { site } = fixture;
  await offer(fixture, ["1.13.0"], ["1.34.3"]);
  fixture.editByHand(
    "cp-1",
    (text) => text.replaceAll(":v1.34.1", ":v1.34.3").replace("certSANs: []", "certSANs: [a.test]"),
  );
  await site.until("the drift is reported", () => site.waitCodes.includes("ConfigDrift"));
  await site.user.setVersion("kubernetesVersion", "1.34.3");
  await site.step();
  const { output } = await fixture.run("rollout status one --no-wait".split(" "));
  match(output, /is blocked: .*drift in .*certSANs/);
  await fixture.wait(2);
  deepStrictEqual(site.calls.all, []);
}, ALONE);

scenario("no change undoes the Talos upgrade of another tool", async (fixture) => {
  const { site } = fixture;
  const machine = fixture.machine("cp-1");
  await offer(fixture, ["1.13.11"], []);
  machine.installed = "1.13.11";
  machine.reboot();
  await site.until(
    "the version is reported",
    () => Boolean(site.list(MachineUpgrade)[0]?.spec.failure),
  );
  await expectOutput(
    fixture,
    "cluster set one --extension iscsi-tools",
    /installed Talos 1.13.11.* downgrade to 1.13.0/,
    FAILED,
  );
  await expectOutput(fixture, `${UPGRADE} --retry`, /downgrade to 1.13.0/, FAILED);
  await expectOutput(fixture, `${UPGRADE} --talos 1.13.10`, /downgrade to 1.13.10/, FAILED);
  await fixture.ctl(`${UPGRADE} --talos 1.13.11`);
  deepStrictEqual(site.calls.to(machine, "install", "reboot"), []);
}, ALONE);

scenario(
  "a lower version of Talos waits, unless the upgrade command asks for it",
  async (fixture) => {
    const { site, world } = fixture;
    const machine = fixture.machine("cp-1");
    const readError = (): string => world.get(TalosUpgradeStatus).spec.error;
    await fixture.ctl(`${UPGRADE} --talos 1.13.10`);
    await site.user.setVersion("talosVersion", "1.13.0");
    await site.until(
      "the downgrade is held",
      () => /downgrade of Talos from 1.13.10 to 1.13.0/.test(readError()),
    );
    await site.keeps("nothing is installed", () => machine.installed === "1.13.10", 2 * MINUTE_MS);
    await site.user.setVersion("talosVersion", "1.13.10");
    await settle(fixture, "the error ends", () => readError() === "");
    strictEqual(site.calls.to(machine, "reboot").length, 1);
    await expectOutput(fixture, `${UPGRADE} --talos 1.13.0`, /1.13.10 → 1.13.0 \(downgrade\)/);
    strictEqual(machine.version, "1.13.0");
    await site.until(
      "the consent is used up",
      () => site.list(RiskAcknowledgement).length === 0,
      2 * MINUTE_MS,
    );
  },
  ALONE,
);

fullScenario(
  "a staged upgrade crosses two minor versions, and waits for a health check",
  async (fixture) => {
    const { site, world } = fixture;
    const machine = fixture.machine("cp-1");
    await offer(fixture, ["1.12.11", "1.13.10", "1.14.0"], ["1.35.1", "1.36.0"]);
    await fixture.addHealthCheck("passing");
    const plan = await fixture.ctl(
      "fleet upgrade --name up --cluster one --talos v1.14.0 --kubernetes 1.36.0 --no-wait",
    );
    deepStrictEqual(/^1 \(canary\) +one +\S+ +\S+ +(.*)$/m.exec(plan)?.[1]?.split(" → "), [
      ...["etcd backup", "Talos 1.13.10", "Talos 1.14.0"],
      ...["health checks", "Kubernetes 1.35.1", "kube-proxy"],
      ...["health checks", "Kubernetes 1.36.0", "kube-proxy", "health checks"],
    ]);
    await site.until("Talos is upgraded", () => machine.version === "1.14.0");
    world.isJobFailing = true;
    await site.until(
      "the health check holds Kubernetes",
      () =>
        /^waiting for one: health checks: "storage" fails/.test(
          world.get(StagedUpgrade, "up").spec.message,
        ),
    );
    strictEqual(has("kube-apiserver:v1.34.1")(machine), true);
    world.isJobFailing = false;
    await expectOutput(
      fixture,
      "fleet status --wait",
      /^Phase: +completed$[^]* one +upgraded +10\/10/m,
    );
    strictEqual(machine.components?.postedKubeletImage.endsWith(":v1.36.0"), true);
    strictEqual(site.list(EtcdBackup).length, 1);
  },
  { ...ALONE, talos: "1.12.11" },
);
