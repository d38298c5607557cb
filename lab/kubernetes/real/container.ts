// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * An emulated container. No image is pulled and nothing runs on the host: it writes a line of log
 * each second, knows a few commands, and answers HTTP on the ports that it declares.
 *
 * @module
 */

import { asText, asTree, asTrees, readPod } from "../../../adapters/kubernetes/objects.ts";
import type { Tree } from "../../machine_config.ts";

/** A container of a pod. */
export interface Container {
  readonly name: string;
  readonly namespace: string;
  readonly pod: string;
  readonly labels: Tree;
  readonly node: string;
  readonly image: string;
  readonly startedMs: number;
  /** `NAME=value` each. */
  readonly environment: readonly string[];
  readonly ports: readonly number[];
  /** Answers a command that tests the pod network; `undefined` for any other. */
  readonly probe?: (command: readonly string[]) => Promise<string | undefined>;
}

/** The containers that run, by `namespace/pod`. */
export type Containers = Map<string, readonly Container[]>;

/** The standard streams of a command. */
export interface Stdio {
  readonly input: AsyncIterable<Uint8Array> | readonly Uint8Array[];
  output(content: Uint8Array | string): Promise<void>;
  error(text: string): Promise<void>;
}

/** The containers of a Pod object. */
export function containersOf(object: Tree): Container[] {
  const { namespace, name: pod, node } = readPod(object);
  const metadata = asTree(object.metadata);
  return asTrees(asTree(object.spec).containers).map(({ name, image, env, ports }) => ({
    name: asText(name),
    namespace,
    pod,
    labels: asTree(metadata.labels),
    node,
    image: asText(image),
    startedMs: Date.parse(asText(metadata.creationTimestamp)),
    environment: asTrees(env).map(({ name, value }) => `${asText(name)}=${asText(value)}`),
    ports: asTrees(ports).map(({ containerPort }) => Number(containerPort)),
  }));
}

/** Runs a command and returns its exit code. */
export async function runCommand(
  container: Container,
  [path = "", ...args]: readonly string[],
  { input, output, error }: Stdio,
): Promise<number> {
  const answer = await container.probe?.([path, ...args]);
  if (answer !== undefined) return await output(answer).then(() => 0);
  switch (path.split("/").at(-1)) {
    case "cat":
      if (args.length > 0) {
        await error(`cat: ${args[0]}: No such file or directory\n`);
        return 1;
      }
      for await (const part of input) await output(part);
      return 0;
    case "echo":
      await output(`${args.join(" ")}\n`);
      return 0;
    case "env":
      await output([`HOSTNAME=${container.pod}`, ...container.environment, ""].join("\n"));
      return 0;
    case "hostname":
      await output(`${container.pod}\n`);
      return 0;
    case "true":
      return 0;
    case "false":
      return 1;
    default:
      await error(
        `${path}: not found; an emulated container has cat, echo, env, false, hostname, true\n`,
      );
      return 127;
  }
}

/** The response of a container's port to any HTTP request. */
export function httpAnswer({ namespace, pod }: Container, port: number): string {
  const body = `${namespace}/${pod} answers on port ${port}\n`;
  return `HTTP/1.1 200 OK\r\ncontent-length: ${body.length}\r\nconnection: close\r\n\r\n${body}`;
}
