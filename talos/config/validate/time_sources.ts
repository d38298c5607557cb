// SPDX-License-Identifier: AGPL-3.0-or-later

/** Checks NTP servers and PTP devices, in both forms of the configuration. @module */

import { isAddress } from "../../../lib/lang/ip.ts";
import {
  addErrors,
  addProblem,
  type Checks,
  firstProblem,
  isFrom,
  isPresent,
  isTrue,
  pickTexts,
  quote,
} from "./checks.ts";
import type { Fields } from "../schema/decode.ts";
import { cleanPath, isNegative } from "./values.ts";

/** The releases that began to check the paths of PTP devices. */
const CHECKS_DEVICES = ["1.13.11", "1.14.3"];

function isDevice(source: string): boolean {
  return source.startsWith("/dev/");
}

function deviceProblem(path: string): string | undefined {
  const what = `PTP device path ${quote(path)}`;
  return firstProblem(
    [!isDevice(path), `PTP device should be a path under /dev/: ${quote(path)}`],
    [path !== cleanPath(path), `${what} is not clean`],
    [path.split("/").length > 3, `${what} should be directly under /dev/`],
    [!path.startsWith("/dev/ptp"), `${what} should have a name starting with 'ptp'`],
  );
}

/** Checks `machine.time`, in which a server may be a device. */
export function checkTimeServers(checks: Checks, machine: unknown): void {
  if (!isFrom(checks, ...CHECKS_DEVICES)) return;
  for (const device of pickTexts(machine, "time.servers").filter(isDevice)) {
    const prefix = "invalid time server (.machine.time.servers): ";
    addProblem(checks, deviceProblem(device), "machine.time.servers", prefix);
  }
}

/** Checks a TimeSyncConfig. */
export function checkTimeSync(checks: Checks, value: Fields): void {
  const checksDevices = isFrom(checks, ...CHECKS_DEVICES);
  addErrors(
    checks,
    [isNegative(value, "bootTimeout"), "bootTimeout", "bootTimeout cannot be negative"],
    [
      isPresent(value, "ntp") && isPresent(value, "ptp"),
      "ptp",
      "only one of ntp or ptp configuration can be specified",
    ],
  );
  for (const server of pickTexts(value, "ntp.servers")) {
    addErrors(checks, [
      checksDevices && isDevice(server),
      "ntp.servers",
      `PTP devices should be specified in the ptp section, not as NTP servers: ${quote(server)}`,
    ], [
      isTrue(value, "ntp.useNTS") && isAddress(server),
      "ntp.servers",
      `NTS requires hostnames, not IP addresses: ${quote(server)}`,
    ]);
  }
  for (const device of checksDevices ? pickTexts(value, "ptp.devices") : []) {
    addProblem(checks, deviceProblem(device), "ptp.devices");
  }
}
