// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Checks of documents about the operating system, its registries and its server.
 *
 * @module
 */

import { parseDuration } from "../../../lib/lang/duration.ts";
import { expressionProblem } from "./cel_environments.ts";
import {
  addError,
  addErrors,
  addWarning,
  type Checks,
  type DocumentCheck,
  isTrue,
  pick,
  pickEntries,
  pickList,
  pickText,
  quote,
  requireName,
  splitUrl,
} from "./checks.ts";
import type { Fields } from "../schema/decode.ts";
import { qualifiedNameProblem } from "./kubernetes_names.ts";
import { wireguardKeyProblem } from "./interfaces.ts";
import { hasCertificate, pemPairProblem } from "./certificates.ts";
import { checkEtcFile, checkExtensionService } from "./host_files.ts";
import { checkRuntimeSpec, checkSeccompProfile } from "./oci_spec.ts";

/** Shortest time after which a watchdog may fire, in seconds. */
const MIN_WATCHDOG_TIMEOUT_S = 10;

/** Checks by kind. */
export const SYSTEM_CHECKS: Readonly<Record<string, DocumentCheck>> = {
  CRIBaseRuntimeSpecConfig: (checks, value) => checkRuntimeSpec(checks, value, "overrides"),
  CRICustomizationConfig: (checks, value) => {
    const problem = qualifiedNameProblem(pickText(value, "name"));
    if (problem !== undefined) addError(checks, `invalid name: ${problem}`, "name");
    if (value.name === "customization") {
      addError(checks, 'name "customization" is reserved for the legacy CRI customization', "name");
    }
  },
  DiscoveryIdentityConfig: (checks, value) => {
    const secret = pickText(value, "clusterSecret");
    if (pickText(value, "clusterID") === "") {
      addError(checks, "clusterID is required", "clusterID");
    } else if (secret === "") addError(checks, "clusterSecret is required", "clusterSecret");
    else if (wireguardKeyProblem(secret) !== undefined) {
      // The secret has the form of a WireGuard key: base64 of 32 bytes. Talos's message quotes the
      // secret; this one does not, to keep it out of logs.
      addError(checks, "invalid clusterSecret: want base64 of 32 bytes", "clusterSecret");
    }
  },
  DiscoveryServiceConfig: (checks, value) => {
    const endpoint = pickText(value, "endpoint");
    const { scheme, host } = splitUrl(endpoint);
    const problem = pickText(value, "name") === ""
      ? "name is required"
      : endpoint === ""
      ? "endpoint is required"
      : scheme === ""
      ? "endpoint scheme is required"
      : !["http", "https", "grpc"].includes(scheme)
      ? "endpoint scheme must be http://, https:// or grpc://"
      : host === ""
      ? "endpoint host is required"
      : undefined;
    if (problem !== undefined) {
      addError(checks, problem, pickText(value, "name") === "" ? "name" : "endpoint");
    }
  },
  EnvironmentConfig: (checks, value) => {
    for (const [name] of pickEntries(value, "variables")) {
      if (/^[A-Za-z_][A-Za-z0-9_]*$/.test(name)) continue;
      const shown = quote(name.replace(/([:=]).+/s, "$1…"));
      addError(checks, `invalid environment variable name: ${shown}`, "variables");
    }
  },
  EtcFileConfig: checkEtcFile,
  EventSinkConfig: (checks, value) => {
    const endpoint = pickText(value, "endpoint");
    if (/^(?:\[[^[\]]*\]|[^:[\]]*):[^:[\]]*$/.test(endpoint)) return;
    const reason = endpoint.split(":").length > 2 && !endpoint.startsWith("[")
      ? "too many colons in address"
      : "missing port in address";
    const prefix = endpoint === "" ? "" : `address ${endpoint}: `;
    addError(checks, `event sink endpoint: ${prefix}${reason}`, "endpoint");
  },
  ExtensionServiceConfig: checkExtensionService,
  ImageVerificationConfig: checkImageVerification,
  KernelModuleConfig: (checks, value) => requireName(checks, value, "name is required"),
  KmsgLogConfig: (checks, value) => {
    const url = pickText(value, "url");
    const { scheme, path, port } = splitUrl(url);
    const problem = pickText(value, "name") === ""
      ? "name is required"
      : url === ""
      ? "url is required"
      : scheme !== "tcp" && scheme !== "udp"
      ? "url scheme must be tcp:// or udp://"
      : path !== "" && path !== "/"
      ? "url path must be empty"
      : port === ""
      ? "url port is required"
      : undefined;
    if (problem !== undefined) {
      addError(checks, problem, pickText(value, "name") === "" ? "name" : "url");
    }
    for (const [tag] of pickEntries(value, "extraTags")) {
      if (!/^(?:facility|seq|clock|priority|msg|talos-time|talos-level)$/.test(tag)) continue;
      addError(checks, `extra tag ${quote(tag)} is reserved`, "extraTags");
    }
  },
  OOMConfig: (checks, value) => {
    for (
      const [field, what, place] of [
        ["triggerExpression", "trigger", "oomTrigger"],
        ["cgroupRankingExpression", "cgroup scoring", "oomRanking"],
      ] as const
    ) {
      const problem = expressionProblem(checks, value, field, place);
      if (problem !== undefined) {
        addError(checks, `OOM ${what} expression is invalid: ${problem}`, field);
      }
    }
    if (pickText(value, "sampleInterval").startsWith("-")) {
      addError(checks, "OOM sample interval must be longer than 0", "sampleInterval");
    }
  },
  RegistryAuthConfig: (checks, value) => {
    requireName(checks, value);
    const has = (field: string) => pickText(value, field) !== "";
    if (has("username") && has("identityToken")) {
      const message =
        "only one of username/password or identityToken authentication can be specified";
      addError(checks, message);
    }
    if (has("auth") && (has("username") || has("identityToken"))) {
      const message =
        "only one of auth, username/password or identityToken authentication can be specified";
      addError(checks, message);
    }
  },
  RegistryMirrorConfig: (checks, value) => {
    requireName(checks, value);
    for (const [i, endpoint] of pickList(value, "endpoints").entries()) {
      const url = pickText(endpoint, "url");
      const { scheme } = splitUrl(url);
      const path = `endpoints[${i}].url`;
      if (url === "") addError(checks, `${path} must be specified`, path);
      else if (scheme !== "http" && scheme !== "https") {
        addError(checks, `${path} has unsupported scheme: ${quote(scheme)}`, path);
      }
    }
  },
  RegistryTLSConfig: checkRegistryTls,
  SeccompProfileConfig: checkSeccompProfile,
  SideroLinkConfig: (checks, value) => {
    const url = pickText(value, "apiUrl");
    const { scheme, path } = splitUrl(url);
    const problem = url === ""
      ? "apiUrl is required"
      : scheme !== "https" && scheme !== "grpc"
      ? "apiUrl scheme must be https:// or grpc://"
      : path !== "" && path !== "/"
      ? "apiUrl path must be empty"
      : undefined;
    if (problem !== undefined) addError(checks, problem, "apiUrl");
  },
  SysctlConfig: (checks, value) => checkKeys(checks, value, "sysctl"),
  SysfsConfig: (checks, value) => checkKeys(checks, value, "sysfs"),
  UnattendedInstallConfig: (checks, value) => {
    if (pickText(value, "installer.image") === "") {
      const message = "installer.image is not set, if Talos is not booted from asset built by " +
        "Image Factory, installation will fail";
      addWarning(checks, message, "installer.image");
    }
    const match = pickText(value, "provisioning.diskSelector.match");
    const path = "provisioning.diskSelector.match";
    const problem = expressionProblem(checks, value, path, "disk");
    if (match === "") addError(checks, "provisioning.diskSelector.match is required", path);
    if (problem !== undefined) {
      addError(checks, `provisioning.diskSelector.match: ${problem}`, path);
    }
  },
  WatchdogTimerConfig: (checks, value) => {
    const timeout = pickText(value, "timeout");
    if (pickText(value, "device") === "") {
      addError(checks, "watchdog device: empty value", "device");
    } else if (timeout !== "" && (parseDuration(timeout) ?? 0) < MIN_WATCHDOG_TIMEOUT_S) {
      const message = `watchdog timeout: minimum value is ${MIN_WATCHDOG_TIMEOUT_S}s`;
      addError(checks, message, "timeout");
    }
  },
};

function checkKeys(checks: Checks, value: Fields, what: string): void {
  const hasEmptyKey = pickEntries(value, "params").some(([key]) => key === "");
  addErrors(checks, [hasEmptyKey, "params", `${what} key cannot be empty`]);
}

function checkImageVerification(checks: Checks, value: Fields): void {
  for (const [i, rule] of pickList(value, "rules").entries()) {
    const image = pickText(rule, "image");
    const path = `rules[${i}]`;
    const fail = (problem: string) => addError(checks, `rule ${i}: ${problem}`, path);
    const warn = (problem: string) => addWarning(checks, `rule ${i}: ${problem}`, `${path}.image`);
    const ignored = "but matching only applies to the image registry and repository, " +
      "not the tag or digest";
    if (image === "") fail("imagePattern must be specified");
    if (image.includes("@")) warn(`imagePattern contains '@' ${ignored}`);
    if (image.replace(/^[^/]*/, "").includes(":")) warn(`imagePattern contains ':' ${ignored}`);
    if (image !== "" && matchesNoImage(image)) {
      warn(
        `imagePattern ${quote(image)} cannot match any image: references are matched in their ` +
          "normalized '<registry domain>/<repository>' form, e.g. 'nginx' is matched as " +
          "'docker.io/library/nginx'",
      );
    }
    checkVerifiers(rule, fail);
  }
}

function matchesNoImage(pattern: string): boolean {
  const [, domain = "", end] = /^([^*/]*)([*/]?)/.exec(pattern) ?? [];
  return end === "" || end === "/" && !/[.:]|^localhost$/i.test(domain);
}

function checkVerifiers(rule: unknown, fail: (problem: string) => void): void {
  const [skip, deny] = [isTrue(rule, "skip"), isTrue(rule, "deny")];
  const [keyless, publicKey] = [pick(rule, "keyless"), pick(rule, "publicKey")];
  const hasVerifier = keyless !== undefined || publicKey !== undefined;
  if (skip && deny) fail("skip and deny cannot both be true");
  if ((skip || deny) && hasVerifier) {
    fail("verifiers cannot be configured if skip or deny is true");
  }
  if (!skip && !deny && !hasVerifier) fail("at least one verifier must be configured");
  if (keyless !== undefined && publicKey !== undefined) {
    fail("only one of keyless or publicKey verifier can be configured");
  }
  if (keyless !== undefined) {
    if (pickText(keyless, "issuer") === "") fail("verifier OIDC issuer must be specified");
    if (pickText(keyless, "subject") === "" && pickText(keyless, "subjectRegex") === "") {
      fail("verifier subject or subjectRegex must be specified");
    }
  }
  if (publicKey !== undefined && pickText(publicKey, "certificate") === "") {
    fail("verifier certificates must be specified");
  }
}

function checkRegistryTls(checks: Checks, value: Fields): void {
  requireName(checks, value);
  const ca = pickText(value, "ca");
  if (ca !== "" && !hasCertificate(ca)) {
    addError(checks, "ca must be a valid PEM-encoded certificate", "ca");
  }
  const identity = pick(value, "clientIdentity");
  if (identity === undefined) return;
  const problem = pemPairProblem(identity);
  if (problem !== undefined) addError(checks, `client identity: ${problem}`, "clientIdentity");
}
