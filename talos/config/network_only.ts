// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Isolates the network part of a configuration change. Talos refuses try mode for a change that
 * needs a reboot, but the network part can be tried alone.
 *
 * @module
 */

import { type ConfigModel, encodeConfig, loadConfig, type ModelDocument } from "./config_load.ts";
import type { Fields } from "./schema/decode.ts";
import { NETWORK_KINDS } from "./effects/table.ts";
import { MAIN_KIND } from "./schema/schema.ts";
import { secretsHeaderOf } from "./secret_values.ts";
import { isUnknownKind } from "./schema/unknown_document.ts";
import { listUnknownFields } from "./schema/unknown_fields.ts";
import { orderAny } from "./schema/encode.ts";
import { writeYaml } from "../../lib/lang/yaml/write.ts";

/**
 * Returns `present` with the network settings of `wanted`. The hostname does not change. An unknown
 * field may be a network setting, so its whole document is taken: since 1.14, Talos tries any change.
 *
 * @throws CodedError `invalidArgument` when one of them cannot be loaded.
 */
export function withNetworkOf(present: string, wanted: string): string {
  const isTaken = (kind: string) =>
    NETWORK_KINDS.has(kind) || kind === "SysctlConfig" || isUnknownKind(kind);
  const [running, after] = [loadConfig(present), loadConfig(wanted)];
  const changesUnknown = ({ kind }: ModelDocument): boolean =>
    printUnknownFields(running, kind) !== printUnknownFields(after, kind);
  const before = [
    ...running.filter((each) => !changesUnknown(each)),
    ...after.filter(changesUnknown),
  ];
  const main = mainOf(before);
  const taken = after.flatMap((document) => {
    if (document.kind !== MAIN_KIND) return isTaken(document.kind) ? [document] : [];
    const { network, kernel, sysctls } = fieldsOf(document.value.machine);
    const { hostname } = fieldsOf(fieldsOf(mainOf(running).machine).network);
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

function mainOf(model: ConfigModel): Fields {
  return model.find(({ kind }) => kind === MAIN_KIND)?.value ?? {};
}

function printUnknownFields(model: ConfigModel, kind: string): string {
  const fields = listUnknownFields(model.filter((each) => each.kind === kind));
  return writeYaml(orderAny(new Map(fields.map(({ id, value }) => [id, value]))));
}

function fieldsOf(value: unknown): Fields {
  return (value ?? {}) as Fields;
}
