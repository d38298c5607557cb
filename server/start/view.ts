// SPDX-License-Identifier: AGPL-3.0-or-later

/** Creates the gRPC services that answer the web interface and `ctl`. @module */

import { systemClock } from "../../lib/base/clock.ts";
import { peekResource } from "../../lib/cosi/typed.ts";
import { oneTimeListerOf } from "../../adapters/kubernetes/collections.ts";
import { findKubernetesTarget } from "../../controllers/shared/kubernetes_target.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import type { Service } from "../../lib/rpc/grpc/service.ts";
import { readableChanges } from "../changes/history/readable.ts";
import { createListService } from "../view/lists/service.ts";
import { createNameService } from "../view/names/service.ts";
import { createPreviewService, type Previewer } from "../view/preview/service.ts";
import { createViewService, type ViewOptions } from "../view/service.ts";
import type { Context } from "./context.ts";
import { configSources } from "./change_sets.ts";
import { sharedFleet } from "./fleet.ts";
import { expiriesOf } from "./fleet_metrics.ts";
import type { KubernetesAccess } from "./kubernetes_access.ts";
import type { MachineChannel } from "./machine_channel.ts";
import { startUsageSampling } from "./usage.ts";

/** Creates the services, and starts the usage sampling that they report. */
export function viewServices(
  context: Context,
  parts:
    & Omit<
      ViewOptions,
      | "announcements"
      | "clock"
      | "doctor"
      | "fleet"
      | "log"
      | "readableChanges"
      | "signal"
      | "usage"
    >
    & Pick<MachineChannel, "logs">,
  sessions: MachineChannel["sessions"],
  { watches, api }: KubernetesAccess,
  preview: Previewer,
): Service[] {
  const options = { ...parts, clock: systemClock, log: context.log, signal: context.signal };
  const { config, configPath } = context;
  const usage = startUsageSampling(context, parts.state, sessions, watches, parts.logs.usage);
  const listerOf: ViewOptions["doctor"]["listerOf"] = async (cluster, signal) => {
    const target = await findKubernetesTarget(cluster, {
      find: (type, id) => Promise.resolve(peekResource(parts.state, type, id)),
    });
    return target ? oneTimeListerOf(api, target, { signal }) : () => Promise.resolve([]);
  };
  const fleet = sharedFleet(context, parts.state);
  return [
    createNameService(options),
    createListService({ ...options, fleet }),
    createViewService({
      ...options,
      fleet,
      doctor: { config, configPath, expiries: expiriesOf(context, parts.state), listerOf },
      usage,
      announcements: context.announcements,
      readableChanges,
    }),
    createPreviewService({ ...options, types: CATALOGUE, ...configSources(context) }, preview),
  ];
}
