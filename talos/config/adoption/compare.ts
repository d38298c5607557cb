// SPDX-License-Identifier: AGPL-3.0-or-later

/** Compares a generated configuration with a running one, apart from what the server replaces. @module */

import { type ConfigModel, encodeConfig } from "../config_load.ts";
import { withPodAdminLast } from "../pod_admin.ts";
import type { Fields } from "../schema/decode.ts";
import { MAIN_KIND } from "../schema/schema.ts";
import { editsBetween, locationOf } from "./edits.ts";
import { isJoinDocument } from "./join_documents.ts";
import { inOrderOf } from "../document_order.ts";

/** The fields of `machine.install` that the server chooses. Talos reads them only to install. */
export const INSTALLATION = ["disk", "diskSelector", "image", "extensions"];

/** The value at a path of the main document. */
export function mainValue(model: ConfigModel, ...path: readonly string[]): unknown {
  const main: unknown = model.find(({ kind }) => kind === MAIN_KIND)?.value;
  return path.reduce((value, step) => (value as Fields | undefined)?.[step], main);
}

function without(value: Fields, [step = "", ...rest]: readonly string[]): Fields {
  const { [step]: below, ...others } = value;
  if (rest.length === 0 || below === undefined) return others;
  return { ...value, [step]: without(below as Fields, rest) };
}

/** Removes the join documents and the settings that a running machine does not read. */
export function comparable(
  generated: ConfigModel,
  running: ConfigModel,
): [generated: ConfigModel, running: ConfigModel] {
  // From contract 1.14 on, the server generates no such section.
  const isDropped = mainValue(generated, "machine", "install") === undefined &&
    mainValue(running, "machine", "install", "extraKernelArgs") === undefined;
  const ignored = [
    ...(isDropped || mainValue(running, "machine", "install") === undefined
      ? [["machine", "install"]]
      : INSTALLATION.map((field) => ["machine", "install", field])),
    // Workers have the name only since contract 1.8.
    ...(mainValue(running, "machine", "type") === "worker" ? [["cluster", "clusterName"]] : []),
  ];
  const reduced = (model: ConfigModel) =>
    withPodAdminLast(model).filter((each) =>
      !isJoinDocument(each) && each.kind !== "UnattendedInstallConfig"
    )
      .map((each) =>
        each.kind === MAIN_KIND ? { ...each, value: ignored.reduce(without, each.value) } : each
      );
  return [reduced(generated), inOrderOf(reduced(running), generated)];
}

/** The places at which two configurations differ. The printed documents decide, not the edits. */
export function differences(generated: ConfigModel, running: ConfigModel): string[] {
  const pair = comparable(generated, running);
  const kinds = new Set(pair.flat().map(({ kind }) => kind));
  return [...kinds].flatMap((kind) => {
    const [one = [], other = []] = pair.map((model) => model.filter((each) => each.kind === kind));
    if (encodeConfig(one) === encodeConfig(other)) return [];
    const places = new Set(editsBetween(one, other).map(locationOf));
    return places.size === 0 ? [kind] : [...places];
  });
}
