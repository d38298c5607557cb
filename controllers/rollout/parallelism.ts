// SPDX-License-Identifier: AGPL-3.0-or-later

/** What a strategy of a machine set allows. @module */

import {
  MachineSetSpec_UpdateStrategy as Strategy,
  type MachineSetSpec_UpdateStrategyConfig as StrategyConfig,
} from "../../proto/gen/omni/specs_pb.ts";

/** How many machines go at once; `undefined` for all. A number counts without `Rolling`, too. */
export function parallelismOf(
  strategy: Strategy,
  config: StrategyConfig | undefined,
): number | undefined {
  return config?.rolling?.maxParallelism || (strategy === Strategy.Unset ? undefined : 1);
}
