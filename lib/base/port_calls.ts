// SPDX-License-Identifier: AGPL-3.0-or-later

/** Function calls between two threads, in both directions and in order. @module */

import { CodedError, codeOf, type ErrorCode, formatError } from "./errors.ts";

type Functions<T> = { readonly [Name in keyof T]: (...args: never[]) => unknown };

/** An error in a form that can be sent to another thread. */
export interface Failure {
  readonly code: ErrorCode | undefined;
  readonly text: string;
}

type Message =
  | { readonly id: number; readonly name: string; readonly args: never[] }
  | { readonly id: number; readonly result?: unknown; readonly failure?: Failure };

/** One end of the connection. */
export interface PortCalls<Remote extends Functions<Remote>> {
  /** Calls a function of the other end. Arguments and results are copied. */
  call<Name extends keyof Remote>(
    name: Name,
    ...args: Parameters<Remote[Name]>
  ): Promise<Awaited<ReturnType<Remote[Name]>>>;
  /** Closes the port. Pending and later calls of this end fail with the error. */
  close(error: Error): void;
}

/** Keeps the code of an error, and its text with all causes. */
export function toFailure(error: unknown): Failure {
  return { code: codeOf(error), text: formatError(error) };
}

/** The inverse of {@linkcode toFailure}. */
export function fromFailure({ code, text }: Failure): Error {
  return code === undefined ? new Error(text) : new CodedError(code, text);
}

/** Offers functions to the other end of a port. */
export function connectPort<Local extends Functions<Local>, Remote extends Functions<Remote>>(
  port: MessagePort,
  local: Local,
): PortCalls<Remote> {
  const pending = new Map<number, PromiseWithResolvers<never>>();
  let lastId = 0;
  let closed: Error | undefined;
  port.onmessage = async ({ data }: MessageEvent<Message>) => {
    const { id } = data;
    if (!("name" in data)) {
      if (data.failure) pending.get(id)?.reject(fromFailure(data.failure));
      else pending.get(id)?.resolve(data.result as never);
      return void pending.delete(id);
    }
    try {
      port.postMessage({ id, result: await local[data.name as keyof Local](...data.args) });
    } catch (error) {
      port.postMessage({ id, failure: toFailure(error) });
    }
  };
  return {
    call(name, ...args) {
      if (closed !== undefined) return Promise.reject(closed);
      const reply = Promise.withResolvers<never>();
      port.postMessage({ id: ++lastId, name, args });
      pending.set(lastId, reply);
      return reply.promise;
    },
    close(error) {
      closed ??= error;
      port.close();
      for (const { reject } of pending.values()) reject(error);
      pending.clear();
    },
  };
}
