// SPDX-License-Identifier: AGPL-3.0-or-later

/** Merges a context into a kubeconfig file and preserves its other entries and comments. @module */

import { existsSync } from "node:fs";
import { type Document, isMap, isSeq, parseDocument, YAMLSeq } from "yaml";
import { CodedError } from "../../../lib/base/errors.ts";
import { parseYaml } from "../../../lib/lang/yaml/parse.ts";
import { readText } from "../../input_file.ts";
import { HOST, splitPathList } from "../../platform.ts";
import { replacePrivateFile } from "../../replace_file.ts";
import { inKubeHome } from "./home.ts";

/** A kubeconfig as the server generates it. */
export interface Kubeconfig {
  readonly clusters: readonly [{ name: string; cluster: { server: string } }];
  readonly users: readonly [{ name: string; user: { token?: string; exec?: unknown } }];
  readonly contexts: readonly [{ name: string; context: { cluster: string; user: string } }];
  readonly "current-context": string;
}

/** A parsed kubeconfig file, with its comments. */
export interface KubeconfigFile {
  readonly path: string;
  readonly document: Document;
}

const LISTS = ["clusters", "users", "contexts"] as const;

/** The file that `kubectl` would update: the first in `$KUBECONFIG` that exists, else the last. */
export function chooseKubeconfig(list = ""): string {
  const paths = splitPathList(HOST, list);
  return paths.find((path) => existsSync(path)) ?? paths.at(-1) ?? inKubeHome("config");
}

/** Reads a file, which may be missing or empty. Throws for one that is not a kubeconfig. */
export function readKubeconfig(path: string): KubeconfigFile {
  const text = existsSync(path) ? readText(path) : "";
  const refuse = (reason: string): CodedError =>
    new CodedError(
      "invalidArgument",
      `Cannot merge into kubeconfig "${path}": ${reason}; fix the file or choose another one`,
    );
  try {
    // Enforces the size limits. The library below is needed only to keep comments and layout.
    parseYaml(text);
  } catch (error) {
    if (!(error instanceof CodedError)) throw error;
    const { line, reason } = error.details;
    throw refuse(line === undefined ? error.message : `line ${line} is not valid YAML: ${reason}`);
  }
  // Kubernetes reads YAML 1.1, where a name like "no" needs quotes.
  const document: Document = parseDocument(text.replace(/\r\n?/g, "\n"), { version: "1.1" });
  // The library's message quotes the line, which may contain a private key.
  const [error] = document.errors;
  if (error !== undefined) {
    throw refuse(`line ${error.linePos?.[0].line} is not valid in a single YAML document`);
  }
  if (document.toJS() === null) {
    document.contents = document.createNode({ apiVersion: "v1", kind: "Config" });
  }
  if (!isMap(document.contents) || (document.get("kind") ?? "Config") !== "Config") {
    throw refuse("it is not a kubeconfig");
  }
  for (const list of LISTS) {
    if (!isSeq(document.get(list) ?? new YAMLSeq())) throw refuse(`"${list}" is not a list`);
  }
  return { path, document };
}

/** Adds or replaces the entries, selects the context and writes the file. */
export function mergeKubeconfig(
  { path, document }: KubeconfigFile,
  added: Kubeconfig,
  force = false,
): void {
  for (const list of LISTS) {
    const found = document.get(list);
    const entries = isSeq(found) && found.items.length > 0 ? found : new YAMLSeq();
    document.set(list, entries);
    const entry = document.createNode(added[list][0]);
    const at = entries.items.findIndex((item) =>
      isMap(item) && item.get("name") === entry.get("name")
    );
    const server = at < 0 ? undefined : entries.getIn([at, "cluster", "server"]);
    // Other contexts may use that cluster, and would send their credentials to another host.
    if (!force && server !== undefined && !isSameHost(server, added.clusters[0].cluster.server)) {
      throw new CodedError(
        "alreadyExists",
        `Cannot merge into kubeconfig "${path}": its cluster "${entry.get("name")}" is at ${
          hostOf(server)
        }; ` +
          "replace it with --force or choose another file",
      );
    }
    // Keep the user's namespace and proxy settings.
    for (const key of at < 0 ? [] : [["context", "namespace"], ["cluster", "proxy-url"]]) {
      const chosen = entries.getIn([at, ...key]);
      if (chosen !== undefined) entry.setIn(key, chosen);
    }
    entries.set(at < 0 ? entries.items.length : at, entry);
  }
  document.set("current-context", added["current-context"]);
  // `kubectl` would parse a file that starts with a brace as JSON.
  if (isMap(document.contents)) document.contents.flow = false;
  replacePrivateFile(path, document.toString({ lineWidth: 0, indentSeq: false }));
}

/** The lab is at 127.0.0.1 without accounts, and at localhost with them. */
function isSameHost(a: unknown, b: unknown): boolean {
  const hosts = [hostOf(a), hostOf(b)];
  return hosts[0] === hosts[1] || hosts.includes("localhost") && hosts.includes("127.0.0.1");
}

function hostOf(server: unknown): string {
  return URL.parse(String(server))?.hostname ?? String(server);
}
