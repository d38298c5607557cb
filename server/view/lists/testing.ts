// SPDX-License-Identifier: AGPL-3.0-or-later

/** The services of names and lists, for a test server that runs no controllers. @module */

import { systemClock } from "../../../lib/base/clock.ts";
import type { Service } from "../../../lib/rpc/grpc/service.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { createYamlSpecOf } from "../../api/yaml.ts";
import { shareFleet } from "../fleet/table.ts";
import { createNameService } from "../names/service.ts";
import type { ListSource } from "./question.ts";
import { createListService } from "./service.ts";

/** A runtime in which no controller has work. */
export const IDLE_RUNTIME: ListSource["runtime"] = {
  resynced: Promise.resolve(),
  progressOf: () => ({ isReconciling: false, wait: undefined }),
  waits: { find: () => undefined },
};

/** Creates both services. The signal ends their timers. */
export function createListServices(
  parts: Pick<ListSource, "authorizer" | "policy" | "state">,
  signal: AbortSignal,
): Service[] {
  const source = { ...parts, signal, clock: systemClock, runtime: IDLE_RUNTIME };
  const yamlSpecOf = createYamlSpecOf(CATALOGUE);
  return [
    createListService({ ...source, yamlSpecOf, fleet: shareFleet(source) }),
    createNameService(source),
  ];
}
