// SPDX-License-Identifier: AGPL-3.0-or-later
// Drills in which a change is bad, or is held.

import { CRASHING, REFUSED, UNHEALTHY } from "../world/versions.ts";
import { drill, fullDrill } from "./drill.ts";
import type { Fixture } from "../world/fixture.ts";
import { repetitions } from "../../support/full_tier.ts";

const BAD_KUBELET = "machine: {kubelet: {extraArgs: {log-flush-frequency: no-such-value}}}";

async function patchUrgently(fixture: Fixture): Promise<void> {
  await fixture.patch("cve", 'machine: {sysctls: {a: "1"}}');
  fixture.requireInTheEnd("has the urgent patch", ({ config }) => config?.settings.sysctl === 1);
}

drill("bad patch: it was rolled back", (fixture) => fixture.patch("tuning", BAD_KUBELET), {
  isRequiredInGit: true,
});

fullDrill("bad patch: it breaks an API server", async (fixture) => {
  await fixture.patch(
    "tuning",
    "cluster: {apiServer: {extraArgs: {log-flush-frequency: no-such-value}}}",
    "--set control-planes",
  );
});

drill("bad patch: the cluster was paused while the canary failed", async (fixture) => {
  await fixture.patch("tuning", BAD_KUBELET);
  await fixture.nextCall("configure");
  await fixture.ctl("rollout pause one");
}, { inManual: "kubelet keeps exiting" });

fullDrill("bad patch: an urgent patch follows", async (fixture) => {
  await fixture.patch("tuning", BAD_KUBELET);
  await fixture.wait(3);
  await patchUrgently(fixture);
});

fullDrill("bad patch: the server restarts, and another worker is off", async (fixture) => {
  await fixture.patch("tuning", BAD_KUBELET);
  const canary = await fixture.nextCall("configure");
  fixture.powerOff(canary === "worker-3" ? "worker-2" : "worker-3");
  await fixture.restartServer();
});

fullDrill(
  "bad patch: it is staged for the fleet",
  (fixture) => fixture.ctl("fleet patch tuning --cluster one --file FILE --no-wait", BAD_KUBELET),
  { keepsTemplate: true },
);

fullDrill("a staged patch was paused and forgotten", async (fixture) => {
  await fixture.ctl(
    "fleet patch cve --name cve --cluster one --file FILE --no-wait",
    'machine: {sysctls: {a: "1"}}',
  );
  await fixture.nextCall("configure");
  await fixture.ctl("rollout pause fleet/cve");
  fixture.requireInTheEnd("has the patch", ({ config }) => config?.settings.sysctl === 1);
}, { keepsTemplate: true });

fullDrill("an urgent patch and an upgrade wait for a window", async (fixture) => {
  await fixture.ctl("cluster window create one --cron '0 2 * * 0' --for 4h");
  await fixture.ctl("cluster upgrade one --talos 1.13.10 --no-wait");
  await patchUrgently(fixture);
  fixture.intended.add("OutsideMaintenanceWindow");
  fixture.requireInTheEnd("is not upgraded", ({ version }) => version !== "1.13.10");
});

for (
  const [fault, version] of repetitions([["does not boot", CRASHING], [
    "breaks the kubelet",
    UNHEALTHY,
  ], [
    "does not install",
    REFUSED,
  ]])
) {
  drill(
    `bad Talos version: it ${fault}`,
    (fixture) => fixture.ctl(`cluster upgrade one --talos ${version} --no-wait`),
  );
}

for (
  const [fault, version] of repetitions([["breaks the kubelet", "1.35.7"], [
    "has no images",
    "1.35.9",
  ]])
) {
  drill(
    `bad Kubernetes version: it ${fault}`,
    (fixture) => fixture.ctl(`cluster upgrade one --kubernetes ${version} --no-wait`),
  );
}

fullDrill("a patch waits for a forgotten global pause", async (fixture) => {
  await fixture.ctl("rollout pause --all");
  await patchUrgently(fixture);
});
