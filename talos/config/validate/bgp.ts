// SPDX-License-Identifier: AGPL-3.0-or-later

/** Checks a BGPInstanceConfig. @module */

import { byteLength } from "../../../lib/lang/yaml/expansion.ts";
import { subnetContains } from "../../../lib/lang/ip.ts";
import {
  addErrors,
  addProblem,
  addWarning,
  type Checks,
  firstProblem,
  isPresent,
  isRepeated,
  isTrue,
  maskPrefix,
  pickList,
  pickNumber,
  pickSeconds,
  pickText,
  pickTexts,
  quote,
  requireName,
} from "./checks.ts";
import type { Fields } from "../schema/decode.ts";

/** Checks the instance, its neighbors, and the routes that it imports. */
export function checkBgpInstance(checks: Checks, value: Fields): void {
  requireName(checks, value);
  addErrors(
    checks,
    [!isPresent(value, "localASN"), "localASN", "localASN must be specified"],
    [pickText(value, "routerID").includes(":"), "routerID", "routerID must be an IPv4 address"],
  );
  const neighbors = pickList(value, "neighbors");
  if (neighbors.length === 0) {
    addWarning(checks, "BGPInstanceConfig has no neighbors configured", "neighbors");
  }
  const unnumbered = neighbors.filter((neighbor) => isPresent(neighbor, "link"));
  if (new Set(unnumbered.map((neighbor) => pickText(neighbor, "authPassword"))).size > 1) {
    const message = "unnumbered neighbors use different authPassword values: the kernel matches " +
      "TCP MD5 keys by peer address only, so neighbors sharing a link-local address must use the " +
      "same password (or none)";
    addWarning(checks, message, "neighbors");
  }
  const keys = neighbors.map((each) => pickText(each, "address") || pickText(each, "link"));
  for (const [i, neighbor] of neighbors.entries()) {
    const rule = (isBroken: boolean, problem: string): void =>
      addErrors(checks, [isBroken, `neighbors[${i}]`, `neighbor[${i}]: ${problem}`]);
    const isNamedOnce = isPresent(neighbor, "address") !== isPresent(neighbor, "link");
    rule(!isNamedOnce, "exactly one of address or link must be set");
    checkSession(rule, neighbor, checks.minor);
    rule(
      isPresent(neighbor, "bfd") && isPresent(value, "vrf"),
      "bfd is not supported for VRF-bound BGP instances",
    );
    rule(isNamedOnce && isRepeated(keys, i), `duplicate neighbor ${quote(keys[i] ?? "")}`);
  }
  checkImports(checks, value);
}

function checkSession(
  rule: (isBroken: boolean, problem: string) => void,
  neighbor: unknown,
  minor: number,
): void {
  const holdTime = pickSeconds(neighbor, "holdTime");
  const hops = pickNumber(neighbor, "ebgpMultiHop");
  for (const field of ["holdTime", "bfd.transmitInterval", "bfd.receiveInterval"]) {
    rule(pickSeconds(neighbor, field) < 0, `${field} must not be negative`);
  }
  rule(
    minor >= 15 && holdTime > 0 && (holdTime % 1 !== 0 || holdTime < 3 || holdTime > 65_535),
    "holdTime must be whole seconds between 3 and 65535 seconds",
  );
  rule(
    byteLength(pickText(neighbor, "authPassword")) > 80,
    "authPassword must not exceed 80 bytes",
  );
  rule(hops === 1 || hops > 255, "ebgpMultiHop must be above 1 and not exceed 255");
  rule(
    isPresent(neighbor, "gracefulRestart.notification") &&
      !isTrue(neighbor, "gracefulRestart.enabled"),
    "gracefulRestart.notification requires gracefulRestart.enabled",
  );
}

function checkImports(checks: Checks, value: Fields): void {
  const routes = pickList(value, "importRoutes");
  const sources = routes.map((route) => pickText(route, "bgpInstance"));
  const imported: string[] = [];
  for (const [i, route] of routes.entries()) {
    const path = `importRoutes[${i}]`;
    const source = sources[i] ?? "";
    const prefixes = pickTexts(route, "prefixes");
    const problem = firstProblem(
      [source === "", "bgpInstance must be specified"],
      [source === value.name, `cannot import from the same BGP instance ${quote(source)}`],
      [isRepeated(sources, i), `duplicate source BGP instance ${quote(source)}`],
      [prefixes.length === 0, "at least one prefix must be specified"],
    );
    addProblem(checks, problem, path, `${path}: `);
    for (const [j, prefix] of prefixes.entries()) {
      const other = imported.find((each) =>
        subnetContains(each, prefix) || subnetContains(prefix, each)
      );
      const overlap = other && `prefix ${prefix} overlaps ${other}`;
      const place = `${path}.prefixes[${j}]`;
      addProblem(checks, maskedPrefixProblem(prefix) ?? overlap, place, `${place}: `);
      imported.push(prefix);
    }
  }
}

/** Why a decoded prefix does not name a network, or `undefined`. */
export function maskedPrefixProblem(prefix: string): string | undefined {
  if (prefix === "") return "invalid prefix";
  return prefix === maskPrefix(prefix) ? undefined : `prefix ${prefix} must be masked`;
}
