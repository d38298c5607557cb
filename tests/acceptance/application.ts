// SPDX-License-Identifier: AGPL-3.0-or-later

/** The applications of the acceptance suite. @module */

import { type Applications, startApplications } from "../support/applications/deployment.ts";
import {
  APPLICATION_NAMES,
  type ApplicationName,
  workload,
} from "../support/applications/manifests.ts";
import { perl, SERVER } from "../support/applications/programs.ts";
import type { Clients } from "./clients.ts";
import type { TestPlan } from "./preflight.ts";

/** A site may have no network storage, and the suite wipes the nodes to which pods could be pinned. */
const LEFT_OUT: readonly ApplicationName[] = ["store", "pinned"];

/** Deploys the applications, none of which has a PodDisruptionBudget. */
export async function deployApplications(clients: Clients, plan: TestPlan): Promise<Applications> {
  return await startApplications(
    clients,
    { kubernetes: plan.kubernetes.from, usesControlPlanes: plan.workers.length < 2 },
    APPLICATION_NAMES.filter((name) => !LEFT_OUT.includes(name)),
  );
}

/**
 * The Deployment "caller", whose pod runs on a worker and is ready once `web` has answered it. It
 * calls the Service's address, because both DNS pods may be on a machine that is off.
 */
export function callerManifest(kubernetes: string): string {
  const call = 'sleep 1 until get(PeerAddr => "$ENV{WEB_SERVICE_HOST}:80", Timeout => 2);';
  return JSON.stringify(
    workload({ kubernetes }, "caller", { container: { command: perl(call + SERVER) } }),
  );
}
