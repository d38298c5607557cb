// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// A cluster whose endpoint is the address of one of its three control planes.

import { doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { hardwareOf } from "../../lab/hardware.ts";
import { findResource, putResource } from "../../lib/cosi/typed.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { ClusterIndependence, verdictOf } from "../../resources/risk/independence.ts";
import { ClusterRiskStatus } from "../../resources/risk/risk.ts";
import { DEADLINE_MS, untilInventoried } from "../support/emulated_cluster.ts";
import { ctl, within } from "../support/server_process.ts";
import { makeHome } from "../support/sign_in_server.ts";
import { startSite } from "../support/site.ts";

Deno.test("the control plane at the endpoint is replaced once the advised command has run", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { server, state, startMachine } = await startSite(cleanup, 0, {
    versions: { "1.12.11": ["1.34.1"], "1.12.12": ["1.34.1"] },
  });
  const machines = [1, 2, 3, 4, 5].map((at) =>
    startMachine({ hardware: hardwareOf("single", at) })
  );
  const [first, second, third, worker, spare] = machines;
  ok(first && second && third && worker && spare);
  for (const { uuid } of machines) await untilInventoried(state, uuid);
  const output = async (line: string) => (await ctl(server, ...line.split(" ")))[1];
  const run = async (line: string): Promise<string> => {
    const [code, text] = await ctl(server, ...line.split(" "));
    strictEqual(code, 0, text);
    return text;
  };
  const untilVerdict = (verdict: string) =>
    within(
      4 * DEADLINE_MS,
      `the verdict is ${verdict}`,
      async () =>
        verdictOf((await findResource(state, ClusterIndependence, "one"))?.spec) === verdict,
    );
  const endpoint = `--control-plane-endpoint=https://${first.hardware.address}:6443`;
  const planes = [first, second, third].map(({ uuid }) => uuid);
  await run(
    `cluster create one --control-planes=${planes} --workers=${worker.uuid} ${endpoint} --yes`,
  );
  await putResource(state, ClusterMaintenance, { id: "one", spec: { controlPlaneWatch: "1s" } });
  await untilVerdict("no");
  const shown = await run("cluster show one");
  match(shown, /Boots without the server: +no\n.*EndpointIsOneControlPlane/);

  const outage = /endpoint of 1 machine leads only to [^]* Services lose all pods there/;
  match(await run("cluster reboot one --dry-run"), outage);
  match(await run("cluster upgrade one --talos 1.12.12 --dry-run"), outage);
  match(await run(`machine reboot ${first.uuid} --dry-run`), outage);
  match(await run(`machine shutdown ${first.uuid} --dry-run`), outage);
  match(
    await run(`machine out-of-service ${first.uuid} --reason disk --power-off --dry-run`),
    outage,
  );
  doesNotMatch(await run(`machine reboot ${second.uuid} --dry-run`), outage);

  const risk = /endpoint \S+ is the address of the control plane/;
  match(await output(`cluster scale one --remove=${first.uuid} --yes`), /--accept-risk/);
  match(await output(`machine wipe ${first.uuid}`), risk);
  const file = `${await makeHome(cleanup)}/template.yaml`;
  const template = await run("template export one");
  await Deno.writeTextFile(file, template.replaceAll(first.uuid, spare.uuid));
  match(await output(`apply -f ${file} --dry-run`), risk);
  doesNotMatch(await run(`cluster scale one --remove=${second.uuid} --dry-run`), risk);
  await run("cluster set one --deletion-protection off");
  doesNotMatch(await run("cluster delete one --dry-run"), risk);

  match(await run(`machine replace ${first.uuid} --with=${spare.uuid} --yes --no-wait`), risk);
  await within(
    DEADLINE_MS,
    "the risk is listed",
    async () =>
      (await findResource(state, ClusterRiskStatus, "one"))?.spec.risks[0]?.code ===
        "EndpointRemoved",
  );
  match(await output("explain cluster one"), risk);
  strictEqual(spare.config, undefined);

  await run(`${/\$ batuta ctl (cluster set .*)/.exec(shown)?.[1]} --yes`);
  await within(6 * DEADLINE_MS, "the machine is wiped", () => first.config === undefined);
  await untilVerdict("yes");
  doesNotMatch(await run("cluster reboot one --dry-run"), outage);
  match(
    await output(
      `cluster set one --control-plane-endpoint=https://${second.hardware.address}:6443 --dry-run`,
    ),
    /1 machine will not boot without the server: the endpoint/,
  );

  await server.end("SIGKILL");
  for (const machine of machines) {
    await machine.powerOff();
    machine.setInternet(false);
  }
  for (const machine of [third, spare, worker]) machine.powerOn();
  await worker.until(
    ({ isReady, stage }) => isReady && stage === "running",
    AbortSignal.timeout(DEADLINE_MS),
  );
});
