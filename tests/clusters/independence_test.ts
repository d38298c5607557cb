// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Whether a cluster boots without the server, as plans, `cluster show`, `doctor` and `explain` say it.

import { doesNotMatch, match, strictEqual } from "node:assert/strict";
import { hardwareOf } from "../../lab/hardware.ts";
import { findResource } from "../../lib/cosi/typed.ts";
import {
  ClusterClockStatus,
  ClusterIndependence,
  verdictOf,
} from "../../resources/risk/independence.ts";
import { DEADLINE_MS, isReady, untilInventoried } from "../support/emulated_cluster.ts";
import { ctl, within } from "../support/server_process.ts";
import { makeHome } from "../support/sign_in_server.ts";
import { startSite } from "../support/site.ts";

Deno.test("an encrypted cluster with TPM keys boots without the server and a time server", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { server, state, startMachine } = await startSite(cleanup, 0, {
    machine: { isAirGapped: true, hasImageCache: true, hasSecureBootMedia: true },
    settings: { kms: { enabled: true } },
  });
  const machines = [1, 2].map((at) => startMachine({ hardware: hardwareOf("tpm", at) }));
  const [plane = "", worker = ""] = machines.map(({ uuid }) => uuid);
  for (const id of [plane, worker]) await untilInventoried(state, id);
  const run = async (...args: string[]): Promise<string> => {
    const [code, output] = await ctl(server, ...args);
    strictEqual(code, 0, output);
    return output;
  };
  const create = ["cluster", "create", "one", `--control-planes=${plane}`, `--workers=${worker}`];
  match(
    await run(...create, "--disk-encryption", "--dry-run"),
    /will not boot without the server[^]*--tpm/,
  );
  doesNotMatch(
    await run(...create, "--disk-encryption", "--tpm", "--yes", "--no-wait"),
    /will not boot without the server/,
  );
  await within(DEADLINE_MS, "the cluster is ready, and boots without the server", async () => {
    const independence = (await findResource(state, ClusterIndependence, "one"))?.spec;
    return independence?.machines === 2 && verdictOf(independence) === "yes" &&
      await isReady(state);
  });
  match(await run("cluster", "show", "one"), /^Boots without the server: +yes$/m);

  const patch = `${await makeHome(cleanup)}/patch.yaml`;
  await Deno.writeTextFile(patch, "machine: {time: {bootTimeout: 2h}}");
  match(
    await run("patch", "create", "wait", "--cluster=one", `--file=${patch}`, "--dry-run"),
    /2 machines will not boot without the server: /,
  );

  await within(2 * DEADLINE_MS, "both clocks are reported", async () => {
    const { unconfirmed = {} } = (await findResource(state, ClusterClockStatus, "one"))?.spec ?? {};
    return plane in unconfirmed && worker in unconfirmed;
  });
  const unconfirmed = /no time server confirms the clock of .*network is unreachable/;
  const [, findings] = await ctl(server, "doctor");
  match(findings, unconfirmed);
  match(findings, /^Boots without the server: yes \(one\)$/m);
  match((await ctl(server, "explain", "cluster", "one"))[1], unconfirmed);
  match((await ctl(server, "explain", worker))[1], unconfirmed);
  await run("cluster", "status", "one", "--timeout", "1m");

  await server.end("SIGKILL");
  for (const machine of machines) await machine.powerOff();
  for (const machine of machines) machine.powerOn();
  for (const machine of machines) {
    await machine.until(
      ({ isReady, stage }) => isReady && stage === "running",
      AbortSignal.timeout(DEADLINE_MS),
    );
  }
});
