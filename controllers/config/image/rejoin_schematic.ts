// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Builds the schematic of an installed image, with which a machine rejoins this server after a reset.
 *
 * A reset machine has no configuration and boots with the kernel arguments of its image. These name
 * the server, but never a join token: anyone who knows a schematic's ID can read the schematic from
 * the image factory. The machine is admitted by its node token, which a reset leaves in META.
 *
 * @module
 */

import { isDeepStrictEqual } from "node:util";
import { codeOf } from "../../../lib/base/errors.ts";
import { configFacts, parseDocuments } from "../../../talos/config/documents.ts";
import { withoutJoinDocuments } from "../../../talos/config/adoption/join_documents.ts";
import { withoutTls } from "../../../resources/link/join_transport.ts";
import { argumentName } from "../../../resources/talos/kernel_arguments.ts";
import {
  changeEmbeddedConfig,
  changeSchematic,
  embeddedConfigOf,
  schematicContent,
  schematicParts,
} from "../../../talos/config/schematic_text.ts";
import { joinCaOfArgument, schematicWithJoinCa } from "./join_ca_arguments.ts";

const TOKEN_PARAMETER = /([?&])jointoken=[^&\s"'\\]*(&?)/g;

/** Removes join tokens from all URLs in a text: kernel arguments and embedded configuration. */
export function withoutJoinToken(text: string): string {
  return text.replace(TOKEN_PARAMETER, (_match, before, after) => after === "" ? "" : before);
}

/**
 * Adds the server's kernel arguments to a schematic, and removes join tokens and another server's
 * embedded join documents. All else is kept.
 *
 * @param text The schematic of the image that the machine runs; empty for the default schematic.
 * @returns `undefined` when the schematic needs no change.
 */
export function rejoinSchematic(text: string, joinArgs: readonly string[]): string | undefined {
  // The argument with the join CA would replace the schematic's own configuration.
  const ca = joinArgs.map(joinCaOfArgument).find(Boolean) ?? "";
  // Talos prefers an embedded SideroLinkConfig to the kernel argument.
  const own = embedsOtherServer(text, joinArgs)
    ? changeEmbeddedConfig(text, withoutJoinDocuments(embeddedConfigOf(text)))
    : text;
  const named = withArguments(own, joinArgs.filter((arg) => joinCaOfArgument(arg) === "")) ?? own;
  const trusting = unlessInvalid(() => schematicWithJoinCa(named, ca)) ?? named;
  return trusting === text ? undefined : trusting;
}

function withArguments(text: string, joinArgs: readonly string[]): string | undefined {
  const clean = withoutJoinToken(text);
  const present = schematicParts(clean).args;
  const wanted = joinArgs.map(withoutJoinToken);
  if (wanted.every((arg) => present.map(normalized).includes(normalized(arg)))) {
    return clean === text ? undefined : changeSchematic(clean, present);
  }
  const names = new Set(wanted.map(argumentName));
  return changeSchematic(clean, [
    ...present.filter((arg) => !names.has(argumentName(arg))),
    ...wanted,
  ]);
}

/** Whether a schematic has another join URL than the server's, as after a change of its address. */
export function namesOtherServer(text: string, joinArgs: readonly string[]): boolean {
  return isOtherServer(joinUrlOf(schematicParts(text).args), joinArgs) ||
    embedsOtherServer(text, joinArgs);
}

/** Whether a schematic has the join URL without TLS, and the server's kernel arguments with it. */
export function omitsTls(text: string, joinArgs: readonly string[]): boolean {
  const wanted = joinUrlOf(joinArgs);
  if (!wanted?.startsWith("https:") || !text.includes("grpc://")) return false;
  return joinUrlOf(schematicParts(text).args)?.split("?", 1)[0] ===
    withoutTls(wanted).split("?", 1)[0];
}

/** Whether the server's kernel arguments have a join CA that a schematic lacks. */
export function omitsJoinCa(text: string, joinArgs: readonly string[]): boolean {
  const ca = joinArgs.map(joinCaOfArgument).find(Boolean) ?? "";
  return (unlessInvalid(() => schematicWithJoinCa(text, ca)) ?? text) !== text;
}

function embedsOtherServer(text: string, joinArgs: readonly string[]): boolean {
  if (!text.includes("SideroLinkConfig")) return false;
  const documents = unlessInvalid(() => parseDocuments(embeddedConfigOf(text))) ?? [];
  return isOtherServer(configFacts(documents).sideroLinkApiUrl, joinArgs);
}

/** The image factory accepts any text as a configuration. One that Talos cannot read is kept as it is. */
function unlessInvalid<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    return undefined;
  }
}

function joinUrlOf(args: readonly string[]): string | undefined {
  return args.find((arg) => argumentName(arg) === "siderolink.api")?.replace(/^[^=]*=/, "");
}

function isOtherServer(url: string | undefined, joinArgs: readonly string[]): boolean {
  const [present, wanted] = [url, joinUrlOf(joinArgs)].map((each) => each?.split("?", 1)[0]);
  return present !== undefined && wanted !== undefined && present !== wanted;
}

/** Whether two schematics are the same apart from join tokens. */
export function differsOnlyInJoinToken(one: string, other: string): boolean {
  return isDeepStrictEqual(
    schematicContent(withoutJoinToken(one)),
    schematicContent(withoutJoinToken(other)),
  );
}

/** Sorts the URL parameters of a kernel argument, because their order does not matter. */
function normalized(arg: string): string {
  const [base = "", query = ""] = arg.split("?", 2);
  const parameters = new URLSearchParams(query);
  parameters.sort();
  return `${base}?${parameters}`;
}
