// SPDX-License-Identifier: AGPL-3.0-or-later

/** Outages of `web` that no change of a machine has caused. @module */

import { deepStrictEqual } from "node:assert/strict";
import { systemClock } from "../../lib/base/clock.ts";
import { findResources } from "../../lib/cosi/typed.ts";
import { ConfigRollback } from "../../resources/config/config_rollback.ts";
import { IN_NAMESPACE } from "../support/applications/deployment.ts";
import { within } from "../support/server_process.ts";
import { type RealCluster, TIMEOUT_MINUTES, WORKERS } from "./cluster.ts";
import { readBoot, trackConfigs } from "./machines.ts";
import { explain, report } from "./steps.ts";

/** Long enough for the watch after a rollout to confirm a failure. */
const OUTAGE_MS = 60_000;

/** An outage, and its repair by the application's owner. */
export interface Incident {
  readonly name: string;
  begin(cluster: RealCluster): Promise<unknown>;
  end(cluster: RealCluster): Promise<unknown>;
}

/** Every running replica loses its database. */
export const DATABASE_OUTAGE: Incident = {
  name: "a database outage",
  begin: ({ databases }) => databases.refuse("web", WORKERS.map(({ address }) => address)),
  end: ({ databases }) => databases.refuse("web", []),
};

/** The new replicas pass their readiness probes, and fail every request. */
export const BAD_DEPLOYMENT: Incident = {
  name: "a bad deployment",
  begin({ kubectl }) {
    const container = {
      name: "main",
      env: [{ name: "DATABASE", value: "database.invalid:5432" }],
      readinessProbe: null,
    };
    const patch = JSON.stringify({ spec: { template: { spec: { containers: [container] } } } });
    return kubectl(["patch", IN_NAMESPACE, "deployment/web", "--patch", patch]);
  },
  async end({ kubectl }) {
    await kubectl(["rollout", "undo", IN_NAMESPACE, "deployment/web"]);
    await kubectl(["rollout", "status", IN_NAMESPACE, "deployment/web"]);
  },
};

/** Neither the outage nor the recovery makes the server change a machine. */
export async function expectNothingUndone(cluster: RealCluster, incident: Incident): Promise<void> {
  const { applications, state } = cluster;
  const readBoots = () => Promise.all(WORKERS.map(({ address }) => readBoot(cluster, address)));
  const boots = await readBoots();
  await using changed = await trackConfigs(cluster);
  await incident.begin(cluster);
  try {
    await within(
      TIMEOUT_MINUTES * 60_000,
      "web is down",
      () => Promise.resolve(applications.requests.isDown("web")),
    );
    await systemClock.sleep(OUTAGE_MS);
    console.log(await explain(cluster));
  } finally {
    await incident.end(cluster);
  }
  await applications.untilWhole();
  deepStrictEqual(await findResources(state, ConfigRollback), []);
  deepStrictEqual({ changed: changed.count(), boots: await readBoots() }, { changed: 0, boots });
  report(cluster, `${incident.name} has undone nothing`);
}
