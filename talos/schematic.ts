// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the schematic that a machine runs. @module */

import { LayerSchema } from "../proto/gen/talos/resource/extensions_pb.ts";
import { specOf } from "./components.ts";
import type { TalosSession } from "./session.ts";

type State = TalosSession["state"];

/** The ID of the running schematic; empty if the image is not from an image factory. */
export async function readSchematicId(
  state: State,
  options: Parameters<State["list"]>[1],
): Promise<string> {
  const kind = { namespace: "runtime", type: "ExtensionStatuses.runtime.talos.dev" };
  let id = "";
  for await (const { resource } of state.list(kind, options)) {
    const { metadata } = specOf(LayerSchema, resource);
    if (metadata?.name === "schematic") id = metadata.version;
  }
  return id;
}
