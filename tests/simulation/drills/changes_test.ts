// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// Drills in which a change is bad, or is held.

import { CRASHING, REFUSED, UNHEALTHY } from "../safety/versions.ts";
import { drill } from "./drill.ts";
import type { Scene } from "./scene.ts";

const BAD_KUBELET = "machine: {kubelet: {extraArgs: {no-such-flag: x}}}";
const NO_ROLLBACK = { risks: { automaticRollback: false } };

async function patchUrgently(scene: Scene): Promise<void> {
  await scene.patch("cve", 'machine: {sysctls: {a: "1"}}');
  scene.requireInTheEnd("has the urgent patch", ({ config }) => config?.settings.sysctl === 1);
}

drill("bad patch: it was rolled back", (scene) => scene.patch("tuning", BAD_KUBELET));

drill(
  "bad patch: without automatic rollback",
  (scene) => scene.patch("tuning", BAD_KUBELET),
  NO_ROLLBACK,
);

drill("bad patch: it breaks an API server", async (scene) => {
  await scene.patch(
    "tuning",
    "cluster: {apiServer: {extraArgs: {no-such-flag: x}}}",
    "--set control-planes",
  );
}, NO_ROLLBACK);

drill("bad patch: the cluster was paused while the canary failed", async (scene) => {
  await scene.patch("tuning", BAD_KUBELET);
  await scene.nextCall("configure");
  await scene.ctl("rollout pause one");
}, { inManual: "kubelet keeps exiting" });

drill("bad patch: an urgent patch follows", async (scene) => {
  await scene.patch("tuning", BAD_KUBELET);
  await scene.wait(3);
  await patchUrgently(scene);
});

drill("bad patch: the server restarts, and another worker is off", async (scene) => {
  await scene.patch("tuning", BAD_KUBELET);
  const canary = await scene.nextCall("configure");
  scene.powerOff(canary === "worker-3" ? "worker-2" : "worker-3");
  await scene.restartServer();
}, NO_ROLLBACK);

drill(
  "bad patch: it is staged for the fleet",
  (scene) => scene.ctl("fleet patch tuning --cluster one --file FILE --no-wait", BAD_KUBELET),
);

drill("a staged patch was paused and forgotten", async (scene) => {
  await scene.ctl(
    "fleet patch cve --name cve --cluster one --file FILE --no-wait",
    'machine: {sysctls: {a: "1"}}',
  );
  await scene.nextCall("configure");
  await scene.ctl("rollout pause fleet/cve");
  scene.requireInTheEnd("has the patch", ({ config }) => config?.settings.sysctl === 1);
});

drill("an urgent patch and an upgrade wait for a window", async (scene) => {
  await scene.ctl("cluster window create one --cron '0 2 * * 0' --for 4h");
  await scene.ctl("cluster upgrade one --talos 1.13.10 --no-wait");
  await patchUrgently(scene);
  scene.intended.add("OutsideMaintenanceWindow");
  scene.requireInTheEnd("is not upgraded", ({ version }) => version !== "1.13.10");
});

for (
  const [fault, version] of [["does not boot", CRASHING], ["breaks the kubelet", UNHEALTHY], [
    "does not install",
    REFUSED,
  ]]
) {
  drill(
    `bad Talos version: it ${fault}`,
    (scene) => scene.ctl(`cluster upgrade one --talos ${version} --no-wait`),
  );
}

for (const [fault, version] of [["breaks the kubelet", "1.35.7"], ["has no images", "1.35.9"]]) {
  drill(
    `bad Kubernetes version: it ${fault}`,
    (scene) => scene.ctl(`cluster upgrade one --kubernetes ${version} --no-wait`),
  );
}

drill("a patch waits for a forgotten global pause", async (scene) => {
  await scene.ctl("rollout pause --all");
  await patchUrgently(scene);
});
