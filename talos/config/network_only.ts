// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Isolates the network part of a configuration change. Talos refuses try mode for a change that
 * needs a reboot, but the network part can be tried alone.
 *
 * @module
 */

import { encodeConfig, loadConfig } from "./config_load.ts";
import type { Fields } from "./schema/decode.ts";
import { NETWORK_KINDS } from "./effects/table.ts";
import { MAIN_KIND } from "./schema/schema.ts";
import { secretsHeaderOf } from "./secret_values.ts";
import { isUnknownKind } from "./schema/unknown_document.ts";

/**
 * Returns `present` with the network settings of `wanted`. The hostname does not change.
 *
 * @throws CodedError `invalidArgument` when one of them cannot be loaded.
 */
export function withNetworkOf(present: string, wanted: string): string {
  const isTaken = (kind: string) =>
    NETWORK_KINDS.has(kind) || kind === "SysctlConfig" || isUnknownKind(kind);
  const before = loadConfig(present);
  const main = before.find(({ kind }) => kind === MAIN_KIND)?.value ?? {};
  const taken = loadConfig(wanted).flatMap((document) => {
    if (document.kind !== MAIN_KIND) return isTaken(document.kind) ? [document] : [];
    const { network, kernel, sysctls } = fieldsOf(document.value.machine);
    const { hostname } = fieldsOf(fieldsOf(main.machine).network);
    const machine = {
      ...fieldsOf(main.machine),
      network: (network ?? hostname) === undefined ? undefined : { ...fieldsOf(network), hostname },
      kernel,
      sysctls,
    };
    return [{ ...document, value: { ...main, machine } }];
  });
  return secretsHeaderOf(present) + secretsHeaderOf(wanted) + encodeConfig([
    ...taken,
    ...before.filter(({ kind }) => kind !== MAIN_KIND && !isTaken(kind)),
  ]);
}

function fieldsOf(value: unknown): Fields {
  return (value ?? {}) as Fields;
}
