// SPDX-License-Identifier: AGPL-3.0-or-later

/** Implements `core.repo`, which manages package repositories and their signing keys. @module */

import { dirname } from "node:path";
import { getPackageTool } from "../backends/packages.ts";
import { failure } from "../host/failure.ts";
import { directorySteps, fileRemovalSteps, fileSteps, parseMode } from "../host/file_steps.ts";
import { realPathOf } from "../host/files.ts";
import type { Host } from "../host/host.ts";
import { editLines, putLine } from "../host/lines.ts";
import type { Module, Params, Step } from "../host/plan.ts";

type Repository = Params<"core.repo.present">;

function pathsOf(
  { name, dest, gpg_key_name }:
    & Pick<Repository, "name" | "dest">
    & Partial<Pick<Repository, "gpg_key_name">>,
  host: Host,
): { path: string; keyPath: string } {
  getPackageTool(host);
  switch (host.os.pkgMgr) {
    case "apt":
    case "apt-rpm":
      // apt reads an ASCII-armored key only from a file whose name ends in ".asc".
      return {
        path: dest ?? `/etc/apt/sources.list.d/${name}.list`,
        keyPath: `/etc/apt/keyrings/${name}.asc`,
      };
    case "apk":
      // apk looks for the key under the name that the signature of the index gives.
      return {
        path: dest ?? "/etc/apk/repositories",
        keyPath: `/etc/apk/keys/${gpg_key_name ?? `${name}.rsa.pub`}`,
      };
    default:
      return {
        path: dest ?? `/etc/yum.repos.d/${name}.repo`,
        keyPath: `/etc/pki/rpm-gpg/RPM-GPG-KEY-${name}`,
      };
  }
}

function aptSource(
  { uri, suite, components = [], arch = [], gpg_check, enabled, dest }: Repository,
  key: string | undefined,
): string {
  if (suite === undefined) {
    throw failure("invalid_params", 'Parameter "suite" is required with apt');
  }
  if (dest?.endsWith(".list") === false) {
    throw failure(
      "invalid_params",
      `Parameter "dest" must end in ".list" with apt: got "${dest}"`,
    );
  }
  const isFlat = suite.endsWith("/");
  // Reject this combination, because one malformed line breaks all of apt.
  if (isFlat && components.length > 0) {
    throw failure(
      "invalid_params",
      `Parameter "components" must be empty for the flat suite "${suite}"`,
    );
  }
  const options = [
    arch.length > 0 && `arch=${arch.join(",")}`,
    key && `signed-by=${key}`,
    !gpg_check && "trusted=yes",
  ].filter(Boolean).join(" ");
  const words = [
    !enabled && "#",
    "deb",
    options && `[${options}]`,
    uri,
    suite,
    !isFlat && (components.join(" ") || "main"),
  ];
  return `${words.filter(Boolean).join(" ")}\n`;
}

/** apt-rpm names a key by a vendor ID from `/etc/apt/vendors.list.d`, and checks none without. */
function aptRpmSource(repository: Repository, key: string | undefined): string {
  const { uri, suite, components = [], gpg_check, gpg_key_name, enabled } = repository;
  if (suite === undefined) {
    throw failure("invalid_params", 'Parameter "suite" is required with apt-rpm, such as "x86_64"');
  }
  if (key !== undefined || gpg_check && gpg_key_name === undefined) {
    throw failure(
      "invalid_params",
      'Cannot check this source with apt-rpm, which takes no key file: give a vendor ID such as "p11" in "gpg_key_name"',
    );
  }
  const words = [
    !enabled && "#",
    "rpm",
    gpg_check && `[${gpg_key_name}]`,
    uri,
    suite,
    components.join(" ") || "classic",
  ];
  return `${words.filter(Boolean).join(" ")}\n`;
}

function dnfSource({ name, uri, gpg_check, enabled }: Repository, key: string | undefined): string {
  const lines = [
    `[${name}]`,
    `name=${name}`,
    `baseurl=${uri}`,
    `enabled=${Number(enabled)}`,
    `gpgcheck=${Number(gpg_check)}`,
  ];
  return [...lines, ...key ? [`gpgkey=file://${key}`] : [], ""].join("\n");
}

/** Edits the line of one repository in the file that all apk repositories share. */
function apkSources(host: Host, path: string, uri: string, line?: string): Uint8Array {
  return editLines(
    host.files.read(path),
    (lines) => putLine(lines, (text) => text.replace(/^\s*#/, "").trim() === uri, line),
  );
}

function sourceOf(
  repository: Repository,
  host: Host,
  path: string,
  key: string | undefined,
): string | Uint8Array {
  const backend = host.os.pkgMgr;
  if (backend === "apt") return aptSource(repository, key);
  if (backend === "apt-rpm") return aptRpmSource(repository, key);
  for (const name of ["suite", "components", "arch"] as const) {
    if (repository[name]?.length) {
      host.warnings.add(`Parameter "${name}" is ignored by ${backend}`);
    }
  }
  if (backend !== "apk") return dnfSource(repository, key);
  if (!repository.gpg_check || key?.startsWith("/etc/apk/keys/") === false) {
    throw failure(
      "invalid_params",
      "Cannot use this source with apk, which verifies all repositories with the keys in /etc/apk/keys",
    );
  }
  if (repository.gpg_key !== undefined && repository.gpg_key_name === undefined) {
    host.warnings.add(
      `apk uses the key "${key}" only if the index is signed under that file name; otherwise set "gpg_key_name"`,
    );
  }
  return apkSources(
    host,
    path,
    repository.uri,
    `${repository.enabled ? "" : "#"}${repository.uri}`,
  );
}

export const repoModule: Module<"repo"> = {
  async "core.repo.present"(repository, host) {
    const { gpg_key, gpg_key_path } = repository;
    const { path, keyPath } = pathsOf(repository, host);
    if (/^http:/i.test(repository.uri)) host.warnings.add("The repository is reached without TLS");
    if (!repository.gpg_check) host.warnings.add("Signatures of the repository are not checked");
    if (gpg_key_path !== undefined) host.files.get(realPathOf(gpg_key_path), "file");
    const steps: Step[] = [];
    if (gpg_key !== undefined) {
      if (!/^\s*-----BEGIN (?:PGP )?PUBLIC KEY/.test(gpg_key)) {
        throw failure(
          "invalid_params",
          'Parameter "gpg_key" must be the text of a public key, from "-----BEGIN": load one with core.url.fetched and name it in gpg_key_path',
        );
      }
      const text = `${gpg_key.trim().replaceAll("\r\n", "\n")}\n`;
      steps.push(
        ...directorySteps(host, dirname(keyPath)),
        ...await fileSteps(host, keyPath, text, { mode: 0o644 }),
      );
    }
    const source = sourceOf(repository, host, path, gpg_key === undefined ? gpg_key_path : keyPath);
    const mode = repository.mode === undefined ? undefined : parseMode(repository.mode);
    steps.push(
      ...directorySteps(host, dirname(path)),
      ...await fileSteps(host, path, source, { mode }, { advice: "set mode" }),
    );
    if (steps.length > 0) host.memory.hasFreshPackageLists = false;
    return { steps, result: { backend: host.os.pkgMgr, path, warnings: [...host.warnings] } };
  },

  async "core.repo.absent"(repository, host) {
    const { path } = pathsOf(repository, host);
    const result = { backend: host.os.pkgMgr, path };
    if (host.os.pkgMgr !== "apk") return { steps: await fileRemovalSteps(host, path), result };
    if (repository.uri === undefined) {
      throw failure("invalid_params", 'Parameter "uri" is required with apk');
    }
    return {
      steps: host.files.find(path)
        ? await fileSteps(host, path, apkSources(host, path, repository.uri), {}, {
          addsNothing: true,
        })
        : [],
      result,
    };
  },
};
