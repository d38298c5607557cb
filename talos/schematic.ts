// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the schematic that a machine runs. @module */

import { LayerSchema } from "../proto/gen/talos/resource/extensions_pb.ts";
import { specOf } from "./components.ts";
import { GENERATED_EXTENSIONS } from "./config/schematic_text.ts";
import type { TalosSession } from "./session.ts";

type State = TalosSession["state"];

/** What a machine reports about its image. */
export interface ReportedSchematic {
  /** The ID; empty if the image is not from an image factory. */
  readonly schematic: string;
  /** Empty if the factory did not put it into the image. */
  readonly text: string;
  /** The names in the manifests of its extensions. */
  readonly extensions: readonly string[];
}

/** Reads the running schematic and extensions. */
export async function readSchematic(
  state: State,
  options: Parameters<State["list"]>[1],
): Promise<ReportedSchematic> {
  const kind = { namespace: "runtime", type: "ExtensionStatuses.runtime.talos.dev" };
  const found = { schematic: "", text: "", extensions: [] as string[] };
  for await (const { resource } of state.list(kind, options)) {
    const { name = "", version = "", extraInfo = "" } = specOf(LayerSchema, resource).metadata ??
      {};
    if (name === "schematic") [found.schematic, found.text] = [version, extraInfo];
    else if (!GENERATED_EXTENSIONS.includes(name)) found.extensions.push(name);
  }
  return found;
}

/** The ID of the running schematic; empty if the image is not from an image factory. */
export async function readSchematicId(
  state: State,
  options: Parameters<State["list"]>[1],
): Promise<string> {
  return (await readSchematic(state, options)).schematic;
}
