// SPDX-License-Identifier: AGPL-3.0-or-later

/** Checks the dependencies, health check and restart policy of a ContainerConfig. @module */

import {
  addError,
  addErrors,
  addProblem,
  addWarning,
  type Checks,
  firstProblem,
  isPresent,
  isRepeated,
  pick,
  pickList,
  pickNumber,
  pickSeconds,
  pickText,
  pickTexts,
  quote,
} from "./checks.ts";
import type { Fields } from "../schema/decode.ts";
import { absolutePathProblem } from "./values.ts";

const NETWORK_CONDITIONS = ["addresses", "connectivity", "hostname", "etcfiles"];
const MAX_STOP_TIMEOUT_S = 240;
const DEFAULT_RESTART_DELAY_S = 5;

/** A container that another one waits for. */
export interface Dependency {
  readonly name: string;
  readonly condition: string;
}

function dependsOnPath(value: Fields): string {
  return isPresent(value, "lifecycle.dependsOn") ? "lifecycle.dependsOn" : "dependsOn";
}

/** The containers that a container waits for. */
export function dependenciesOf(value: Fields): Dependency[] {
  return pickList(value, `${dependsOnPath(value)}.containers`).map((item) => ({
    name: pickText(item, "name"),
    condition: pickText(item, "condition") || "running",
  }));
}

/** When a container runs again after it has ended. */
export function restartPolicyOf(value: Fields): string {
  return pickText(value, "lifecycle.restart.policy") || "always";
}

/** Checks `lifecycle`, and the older `dependsOn`. */
export function checkLifecycle(checks: Checks, value: Fields): void {
  if (checks.minor >= 15 && isPresent(value, "dependsOn")) {
    const message = `container ${quote(pickText(value, "name"))}: dependsOn is deprecated, use ` +
      "lifecycle.dependsOn instead";
    addWarning(checks, message, "dependsOn");
  }
  const stopTimeout = pickSeconds(value, "lifecycle.stopTimeout");
  addErrors(checks, [
    isPresent(value, "dependsOn") && isPresent(value, "lifecycle.dependsOn"),
    "dependsOn",
    "dependsOn and lifecycle.dependsOn are mutually exclusive, use lifecycle.dependsOn",
  ], [
    isPresent(value, "lifecycle.stopTimeout") &&
    (stopTimeout <= 0 || stopTimeout > MAX_STOP_TIMEOUT_S),
    "lifecycle.stopTimeout",
    "lifecycle.stopTimeout must be greater than 0 and at most 4m0s",
  ]);
  checkDependencies(checks, value);
  checkHealthCheck(checks, pick(value, "lifecycle.healthCheck"));
  checkRestart(checks, value);
}

function checkDependencies(checks: Checks, value: Fields): void {
  const path = dependsOnPath(value);
  for (const file of pickTexts(value, `${path}.paths`)) {
    addProblem(checks, absolutePathProblem("dependsOn.paths entry", file), path);
  }
  const field = pickList(value, `${path}.network`).length > 0 ? "network" : "networks";
  for (const condition of pickTexts(value, `${path}.${field}`)) {
    if (NETWORK_CONDITIONS.includes(condition)) continue;
    addError(checks, `unsupported dependsOn.${field} condition ${quote(condition)}`, path);
  }
  const dependencies = dependenciesOf(value);
  const names = dependencies.map(({ name }) => name);
  for (const [i, { name, condition }] of dependencies.entries()) {
    const problem = firstProblem(
      [name === "", "dependsOn.containers entry must not be empty"],
      [name === pickText(value, "name"), `container ${quote(name)} cannot depend on itself`],
      [
        checks.minor >= 15 && isRepeated(names, i),
        `dependsOn.containers lists ${quote(name)} more than once`,
      ],
      [
        condition !== "running" && condition !== "succeeded",
        `unsupported dependsOn.containers condition ${
          quote(condition)
        }, expected running or succeeded`,
      ],
    );
    addProblem(checks, problem, path);
  }
}

function checkHealthCheck(checks: Checks, check: unknown): void {
  if (check === undefined) return;
  const rule = (isBroken: boolean, field: string, problem: string): void => {
    const path = `lifecycle.healthCheck${field}`;
    addErrors(checks, [isBroken, path, `${path} ${problem}`]);
  };
  const probes = ["tcp", "http", "grpc"].filter((probe) => isPresent(check, probe));
  const port = `${probes[0]}.port`;
  const httpPath = pickText(check, "http.path") || "/";
  rule(probes.length !== 1, "", "must have exactly one of tcp, http or grpc");
  rule(probes.length === 1 && !isPresent(check, port), `.${port}`, "is required");
  rule(!httpPath.startsWith("/"), ".http.path", "must start with /");
  rule(httpPath.includes("#"), ".http.path", "must not contain a fragment");
  rule(/\p{Cc}|^[^?]*%(?![\da-f]{2})/iu.test(httpPath), ".http.path", "is not valid");
  for (const field of ["initialDelay", "interval", "timeout"]) {
    rule(pickSeconds(check, field) < 0, `.${field}`, "must not be negative");
  }
  const interval = pickSeconds(check, "interval") || 10;
  const timeout = pickSeconds(check, "timeout") || 1;
  rule(interval > 0 && timeout > interval, ".timeout", "must not exceed the interval");
}

function checkRestart(checks: Checks, value: Fields): void {
  const restart = pick(value, "lifecycle.restart");
  const rule = (isBroken: boolean, field: string, problem: string): void => {
    const path = `lifecycle.restart.${field}`;
    addErrors(checks, [isBroken && isPresent(restart, field), path, `${path} ${problem}`]);
  };
  const policy = restartPolicyOf(value);
  const retries = pickNumber(restart, "maxRetries");
  const delay = isPresent(restart, "delay")
    ? pickSeconds(restart, "delay")
    : DEFAULT_RESTART_DELAY_S;
  const maxDelay = pickSeconds(restart, "maxDelay");
  rule(
    !["always", "on-failure", "never"].includes(policy),
    "policy",
    `${quote(policy)} is not supported, expected always, on-failure or never`,
  );
  rule(retries < 0 || retries >= 2 ** 32, "maxRetries", "must be between 0 and 4294967295");
  rule(policy !== "on-failure", "maxRetries", "is only supported with the on-failure policy");
  rule(delay <= 0, "delay", "must be positive");
  rule(maxDelay <= 0, "maxDelay", "must be positive");
  rule(maxDelay < delay, "maxDelay", "must not be shorter than lifecycle.restart.delay");
}
