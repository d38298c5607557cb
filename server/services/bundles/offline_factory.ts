// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Stands in for the image factory of an offline server. It builds nothing: it finds the schematic
 * of an imported bundle, or tells how to create the bundle that is missing.
 *
 * @module
 */

import { isDeepStrictEqual } from "node:util";
import { CodedError } from "../../../lib/base/errors.ts";
import { shellWord } from "../../../lib/base/shell.ts";
import { withoutJoinToken } from "../../../controllers/config/image/rejoin_schematic.ts";
import type { SchematicPort } from "../../../controllers/config/image/schematic_change.ts";
import { schematicContent, schematicParts, treeOf } from "../../../talos/config/schematic_text.ts";
import { PLAIN_SCHEMATIC } from "../../../controllers/config/install/install_image.ts";
import type { Catalogue } from "../../../adapters/registry/catalogue.ts";
import { isReservedKernelArgument } from "../../../resources/talos/upgrade_rules.ts";
import type { FactoryLists, ImageFactory } from "../../api/schematics.ts";
import {
  inlineConfigOf,
  joinCaOfArgument,
  schematicWithJoinCa,
} from "../../../controllers/config/image/join_ca_arguments.ts";
import { withJoinCa } from "../../../talos/config/join_ca.ts";

const JOIN_ARGUMENT = "siderolink.api=";

/** The settings that make a difference to an installed system. META and disk settings do not. */
function settingsOf(text: string) {
  const { overlay, customization } = treeOf(schematicContent(text));
  const { embeddedMachineConfiguration: embedded, secureboot } = treeOf(customization);
  const { args, extensions } = schematicParts(text);
  return {
    chosen: {
      overlay,
      secureboot,
      extensions: extensions.toSorted(),
      args: args.filter((arg) => !isReservedKernelArgument(arg)),
    },
    reserved: args.filter(isReservedKernelArgument),
    embedded,
  };
}

function hasOnlyJoinCa(arg: string): boolean {
  return joinCaOfArgument(arg) !== "" && withJoinCa(inlineConfigOf(arg), "") === "";
}

/** A bundle's schematic may also bring the site's configuration, which boot media may lack. */
function canReplace(bundled: string, wanted: string): boolean {
  const [has, wants] = [settingsOf(bundled), settingsOf(wanted)];
  return isDeepStrictEqual(has.chosen, wants.chosen) &&
    wants.reserved.every((arg) =>
      has.reserved.includes(arg) ||
      hasOnlyJoinCa(arg) && schematicWithJoinCa(bundled, joinCaOfArgument(arg)) === bundled
    ) &&
    [undefined, has.embedded].includes(wants.embedded);
}

/** The options of `batuta bundle create` that give a schematic. */
function optionsFor(text: string): string {
  const { chosen, reserved, embedded } = settingsOf(withoutJoinToken(text));
  if (
    chosen.overlay || chosen.secureboot || embedded ||
    reserved.some((a) => /^talos\.config/.test(a) && !hasOnlyJoinCa(a))
  ) {
    return "--schematic FILE, where FILE is the schematic of the machine's boot media";
  }
  const url = reserved.find((arg) => arg.startsWith(JOIN_ARGUMENT))?.slice(JOIN_ARGUMENT.length);
  return [
    ...url === undefined ? [] : ["--join-url", url],
    ...[...chosen.args, ...reserved.filter(hasOnlyJoinCa)].flatMap((arg) => ["--kernel-arg", arg]),
    ...chosen.extensions.length === 0 ? [] : ["--extensions", chosen.extensions.join(",")],
  ].map(shellWord).join(" ");
}

function remedy(options: string): string {
  return `import a bundle that was created with ${options}`;
}

function refuse(message: string): Promise<never> {
  return Promise.reject(new CodedError("failedPrecondition", message));
}

/** Answers the controllers and the API from the store's current catalogue. */
export function offlineFactory(
  store: { readonly catalogue: Catalogue },
): ImageFactory & FactoryLists & SchematicPort {
  const releaseOf = (version: string) =>
    store.catalogue.releases.find((release) => release.version === version);
  const schematics = () => store.catalogue.releases.flatMap((release) => release.schematics);
  const names = (kind: "extensions" | "overlays", version: string): string[] => [
    ...new Set(
      releaseOf(version)?.schematics.flatMap(({ text, extensions }) =>
        kind === "extensions" ? extensions : schematicParts(text).overlay || []
      ),
    ),
  ];
  return {
    versions: () => Promise.resolve(store.catalogue.releases.map(({ version }) => version)),
    names: (kind, version) => Promise.resolve(names(kind, version)),
    extensions: (version) =>
      Promise.resolve(JSON.stringify(names("extensions", version).map((name) => ({ name })))),
    read: (id) => {
      const text = schematics().find((schematic) => schematic.id === id)?.text;
      return text === undefined
        ? refuse(`no imported bundle has the schematic ${id}: ${remedy(`--schematic ${id}`)}`)
        : Promise.resolve(text);
    },
    upload: (bytes, _signal, version?: string) => {
      const text = new TextDecoder().decode(bytes);
      if (withoutJoinToken(text) !== text) {
        return refuse(
          'The server has no image factory that could build boot media ("registry.offline" is ' +
            "set): use network boot, or build the media on a connected host",
        );
      }
      const candidates = [...releaseOf(version ?? "")?.schematics ?? [], ...schematics()];
      const id = candidates.find((schematic) => canReplace(schematic.text, text))?.id;
      return id !== undefined ? Promise.resolve(id) : refuse(
        "no imported bundle has an installer with the machine's extensions and kernel " +
          `arguments: ${remedy(optionsFor(text))}`,
      );
    },
    whyMissing: ({ schematic, version, platform, secureBoot }) => {
      const id = schematic || PLAIN_SCHEMATIC;
      const isBundled = releaseOf(version)?.installers.some((each) =>
        each.schematic === id && each.secureBoot === secureBoot &&
        ["", each.platform].includes(platform)
      );
      if (isBundled) return undefined;
      const options = [
        `--talos ${version} --schematic ${id}`,
        ...["", "metal"].includes(platform) ? [] : [`--platform ${shellWord(platform)}`],
        ...secureBoot ? ["--secure-boot"] : [],
      ];
      return `no imported bundle has the machine's installer: ${remedy(options.join(" "))}`;
    },
  };
}
