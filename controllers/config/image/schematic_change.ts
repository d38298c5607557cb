// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds a machine's schematic after the Talos version or the requested image settings changed.
 *
 * Only a new schematic requires the image factory. A version change, or a return to earlier
 * settings, is validated against the factory's lists if the factory is reachable, and proceeds
 * without them otherwise.
 *
 * @module
 */

import { codeOf, formatError } from "../../../lib/base/errors.ts";
import { redactParameters } from "../../../lib/base/redact.ts";
import type { ClusterSources } from "../../../resources/cluster/image_sources.ts";
import { isSameSchematic } from "./system_image.ts";
import type { ImageSettings } from "./image_settings.ts";
import { keptArguments } from "../../../resources/talos/kernel_arguments.ts";
import { findExtensions } from "../../../resources/talos/renamed_extensions.ts";
import {
  changeOverlay,
  changeSchematic,
  schematicParts,
} from "../../../talos/config/schematic_text.ts";
import {
  differsOnlyInJoinToken,
  namesOtherServer,
  omitsJoinCa,
  omitsTls,
  rejoinSchematic,
  withoutJoinToken,
} from "./rejoin_schematic.ts";
import { missingFrom } from "./site_arguments.ts";

/** The properties that select an installer image. */
export interface InstallerVariant {
  readonly schematic: string;
  readonly version: string;
  /** Empty if it is unknown. */
  readonly platform: string;
  readonly secureBoot: boolean;
}

/** The image factory. */
export interface SchematicPort {
  /** Stores a schematic and returns its ID. Offline, a schematic of `version` is preferred. */
  upload(schematic: Uint8Array, signal: AbortSignal, version?: string): Promise<string>;
  /** Why an installer is unavailable. Present only if offline bundles replace the factory. */
  whyMissing?(installer: InstallerVariant): string | undefined;
  /** The text of a schematic. */
  read(id: string, signal: AbortSignal): Promise<string>;
  /** Lists the extensions or overlays that the factory offers for a Talos version. */
  names(
    kind: "extensions" | "overlays",
    version: string,
    signal: AbortSignal,
  ): Promise<readonly string[]>;
  /** The factory at a URL. Absent if this factory serves all clusters. */
  at?(url: string): SchematicPort;
}

/** The factory of a cluster. After a move, schematics are also read from the former factory. */
export function factoryOf(
  server: SchematicPort,
  sources: ClusterSources | undefined,
): SchematicPort {
  const own = (sources && server.at?.(sources.factory)) ?? server;
  const former = sources?.formerFactory && server.at?.(sources.formerFactory);
  if (!former) return own;
  return {
    ...own,
    read: (id, signal) => own.read(id, signal).catch(() => former.read(id, signal)),
  };
}

/** The inputs of the search for a schematic. */
export interface SchematicQuestion {
  readonly version: string;
  readonly requested: ImageSettings;
  /** The schematic that the same settings resulted in before. */
  readonly known: string | undefined;
  /** The schematic that the machine joined with. */
  readonly original: string;
  /** The running schematic; `text` is absent if the machine does not report it. */
  readonly running: {
    readonly id: string;
    readonly text: string | undefined;
    readonly hasVersion: boolean;
    /** The extensions that the machine reports. They matter only if it has no schematic. */
    readonly extensions?: readonly string[] | undefined;
    /** The machine is installed and runs the wanted Talos: another schematic would be the only reason to reboot. */
    readonly isCurrent: boolean;
  };
  readonly joinArgs: readonly string[];
  /** The site settings that the machine got on its command line. */
  readonly siteArgs?: readonly string[];
  /** The cluster was imported, so the machine's image may lack the join arguments. */
  readonly isImported?: boolean;
  /** The machine boots with the command line of its image. */
  readonly takesArgs: boolean;
  /** Installer image names contain the schematic ID. */
  readonly isNamed: boolean;
  /** The cluster had another factory, so the present factory may not know its schematics. */
  readonly isMoved?: boolean;
}

/** The schematic ID, or the error that prevents finding one. */
export type SchematicAnswer = { readonly id: string } | { readonly error: string };

/** Finds an existing schematic, or uploads a new one to the image factory. */
export async function findSchematic(
  factory: SchematicPort,
  question: SchematicQuestion,
  signal: AbortSignal,
): Promise<SchematicAnswer> {
  const { known, original, running, requested, isNamed } = question;
  if (asksForOriginal(question)) return { id: running.id };
  if (!isNamed) {
    const { extensions, args } = requested;
    const isPlain = !extensions?.length && !args?.length && !requested.schematic &&
      !requested.overlay;
    return known !== undefined || isPlain ? { id: known ?? original } : { error: NO_FACTORY };
  }
  if (known === running.id && running.hasVersion) return { id: known };
  try {
    return await ask(factory, question, signal);
  } catch (error) {
    if (codeOf(error) === undefined || signal.aborted) throw error;
    const need = factory.whyMissing === undefined ? "a new image needs the image factory: " : "";
    return known === undefined || question.isMoved
      ? { error: `${need}${redactParameters(formatError(error))}` }
      : { id: known };
  }
}

/** Whether the settings only describe the image that the machine joined with, and still runs. */
function asksForOriginal(question: SchematicQuestion): boolean {
  const { running, original, requested, isMoved, joinArgs } = question;
  const { extensions, args, overlay, schematic = original, joinUrl } = requested;
  if (!running.isCurrent || schematic !== running.id || joinUrl !== undefined || isMoved) {
    return false;
  }
  // Without its text, only the extensions of an image are known.
  const { text = "" } = running;
  if (text === "" && (args ?? overlay) !== undefined || omitsTls(text, joinArgs)) return false;
  const parts = schematicParts(text);
  const present = text === "" ? running.extensions ?? [] : [...new Set(parts.extensions)];
  const hasExtensions = extensions === undefined || extensions.length === present.length &&
      present.every((name) =>
        extensions.some((each) =>
          findExtensions(each, [name]).length + findExtensions(name, [each]).length > 0
        )
      );
  return hasExtensions && !changesArguments(parts.args, args) &&
    changeOverlay(text, overlay) === text;
}

function changesArguments(present: readonly string[], requested: readonly string[] | undefined) {
  if (requested === undefined) return false;
  const kept = keptArguments(present, requested);
  return requested.join(" ") !== present.filter((arg) => !kept.includes(arg)).join(" ");
}

async function ask(
  factory: SchematicPort,
  question: SchematicQuestion,
  signal: AbortSignal,
): Promise<SchematicAnswer> {
  const { running, requested, version, joinArgs } = question;
  const carried = await carriedExtensions(factory, question, signal);
  // An image that no factory has built has no schematic that would keep its extensions.
  const isLost = carried !== undefined || question.known === "" && !!requested.extensions?.length;
  const known = isLost ? undefined : question.known;
  const sourceId = known ?? requested.schematic ?? question.original;
  const told = sourceId === running.id ? running.text : undefined;
  const source = told ??
    (isSameSchematic(sourceId, "") ? "" : await factory.read(sourceId, signal));
  const base = known === undefined ? changeOverlay(source, requested.overlay) : source;
  const parts = schematicParts(base);
  const requestedNames = (known === undefined ? requested.extensions : undefined) ?? carried ??
    parts.extensions;
  const offered = requestedNames.length === 0
    ? []
    : await factory.names("extensions", version, signal);
  const resolved = requestedNames.map((name) => findExtensions(name, offered));
  const lacks = factory.whyMissing ? "no imported bundle has the" : "the image factory has no";
  const problems = resolved.flatMap((names, index) =>
    names.length === 1
      ? []
      : names.length === 0
      ? `${lacks} extension "${requestedNames[index]}" for ${version}`
      : `extension "${requestedNames[index]}" is ambiguous: it matches ${names.join(" or ")}`
  );
  if (
    parts.overlay !== "" &&
    !(await factory.names("overlays", version, signal)).includes(parts.overlay)
  ) {
    problems.push(`${lacks} overlay "${parts.overlay}" for ${version}`);
  }
  const kept = keptArguments(parts.args, requested.args ?? []);
  const hasOtherArgs = known === undefined && changesArguments(parts.args, requested.args);
  if (base !== source && parts.overlay === "") problems.push(NO_OVERLAY);
  if (hasOtherArgs && !question.takesArgs) problems.push(NO_OWN_COMMAND_LINE);
  if (problems.length > 0) return { error: problems.join("; ") };
  const runningText = sourceId === running.id ? source : running.text;
  const upload = (text: string) => factory.upload(new TextEncoder().encode(text), signal, version);
  // The next upgrade removes a join token and adds the join arguments. Neither causes a reboot.
  const isRunning = (text: string): boolean =>
    running.isCurrent && runningText !== undefined && (differsOnlyInJoinToken(text, runningText) ||
      requested.joinUrl === undefined && !question.isMoved && !omitsTls(runningText, joinArgs) &&
        differsOnlyInJoinToken(text, rejoinSchematic(runningText, joinArgs) ?? runningText));
  const unchanged = async (): Promise<SchematicAnswer> => ({
    id: question.isMoved && source !== "" ? await upload(source) : sourceId,
  });
  if (known !== undefined && isRunning(source)) return { id: running.id };
  if (known !== undefined && parts.extensions.every((name) => offered.includes(name))) {
    const isKept = withoutJoinToken(source) === source && !question.isImported &&
      !namesOtherServer(source, joinArgs) && !omitsJoinCa(source, joinArgs);
    const rejoining = isKept ? undefined : rejoinSchematic(source, joinArgs);
    if (rejoining === undefined) return await unchanged();
    return { id: isRunning(rejoining) ? running.id : await upload(rejoining) };
  }
  const extensions = [...new Set(resolved.flat())].sort();
  // Requesting the settings that the machine already has must not reboot it, even by a new name.
  const present = parts.extensions.map((name) =>
    (running.isCurrent && findExtensions(name, offered)[0]) || name
  );
  const isSame = !hasOtherArgs && extensions.join() === present.sort().join();
  const args = hasOtherArgs ? [...requested.args ?? [], ...kept] : parts.args;
  const changed = isSame ? base : changeSchematic(base, args, extensions);
  const siteArgs = missingFrom(changed, question.siteArgs ?? []);
  const text = rejoinSchematic(changed, [...joinArgs, ...siteArgs]) ?? changed;
  if (isRunning(text)) return { id: running.id };
  if (text === source) return await unchanged();
  // Later changes start from the original schematic, which the machine will no longer report.
  if (told !== undefined && factory.whyMissing === undefined) await upload(told);
  return { id: await upload(text) };
}

/** The factory's names of the extensions of an image that no factory has built, if it has any. */
async function carriedExtensions(
  factory: SchematicPort,
  { running, known, original, requested, version }: SchematicQuestion,
  signal: AbortSignal,
): Promise<string[] | undefined> {
  const isOwnImage = running.id === "" && (known ?? requested.schematic ?? original) === "";
  if (!isOwnImage || requested.extensions || !running.extensions?.length) return undefined;
  return await offeredNames(factory, running.extensions, version, signal);
}

/** The names under which a factory offers extensions. The risk check reports the others. */
export async function offeredNames(
  factory: SchematicPort,
  names: readonly string[],
  version: string,
  signal: AbortSignal,
): Promise<string[]> {
  const offered = await factory.names("extensions", version, signal);
  return names.map((name) => findExtensions(name, offered)).filter(({ length }) => length === 1)
    .flat().sort();
}

const NO_FACTORY = "extensions, kernel arguments, overlays and schematics need an image factory, " +
  'but "imageFactory.installerImage" or the annotation batuta.altlinux.org/installer-image names ' +
  "images without {{.Schematic}}; give the machine empty lists";

const NO_OVERLAY =
  "the machine's image has no overlay that could take options: add a name and an " +
  "image to the annotation batuta.altlinux.org/overlay, or set it only on the boards";

const NO_OWN_COMMAND_LINE =
  "kernel arguments need a machine that boots with the command line of its image " +
  "(by UEFI, or with machine.install.grubUseUKICmdline on Talos 1.12 or later): " +
  "set that field in a patch, or remove its KernelArgs or the annotation batuta.altlinux.org/kernel-args";
