// SPDX-License-Identifier: AGPL-3.0-or-later

/** The result of comparing an imported machine's running configuration with the generated one. @module */

import type { ImportCheck } from "../../proto/gen/batuta/controller_state_pb.ts";

/** What applying the generated configuration would change; empty if nothing. */
export function describeChanges({ differences, reboots }: ImportCheck): string {
  const effects = [
    ...differences.length === 0 ? [] : [`changes ${differences.join(", ")}`],
    ...reboots ? ["reboots"] : [],
  ];
  return effects.join(" and ");
}
