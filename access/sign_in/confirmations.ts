// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Pending confirmation prompts, in which a user allows a program to act as that user.
 *
 * Unauthenticated clients can create prompts, so prompts are kept in memory only, are limited in
 * number, and expire.
 *
 * @module
 */

import type { Clock } from "../../lib/base/clock.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { sourceOf } from "./limits.ts";
import { Tickets } from "./tickets.ts";

/**
 * The browser's next step after the user answers. If both fields are unset, the page says that the
 * tab can be closed.
 */
export interface Outcome {
  /** An `http` or `https` URL to redirect to. */
  readonly redirect?: string;
  /** A code for the user to copy. */
  readonly code?: string;
}

/** A confirmation prompt. All its texts are rendered as plain text. */
export interface ConfirmationPrompt {
  readonly title: string;
  /** Exactly what is being confirmed, as rows of a table; address and time are added. */
  readonly facts: readonly (readonly [name: string, value: string])[];
  /** The address of the client that requested the confirmation. */
  readonly remoteAddress: string;
  /** The only user who may answer. If unset, any signed-in user may. */
  readonly identity?: string;
  /** Called at most once, after the click. The message of a `CodedError` is shown. */
  confirm(identity: string): Outcome | Promise<Outcome>;
  /** Called instead of `confirm` when the user declines. */
  decline?(): Outcome;
}

type OpenQuestion = ConfirmationPrompt & { readonly askedAtMs: number };

const MAX_SHOWN = 300;

/** The time until an unanswered prompt expires. */
export const PROMPT_LIFETIME_MS = 10 * 60_000;

/** The pending prompts of one server. */
export interface Confirmations {
  /** Adds a prompt and returns the path and query of the page that shows it. */
  ask(question: ConfirmationPrompt): string;
  readonly open: Tickets<OpenQuestion>;
}

/** Creates the store of pending prompts. */
export function createConfirmations(clock: Clock): Confirmations {
  const open: Confirmations["open"] = new Tickets(clock, PROMPT_LIFETIME_MS);
  return {
    open,
    ask(question) {
      const facts = question.facts.map(([name, value]) => [name, sanitizeText(value)] as const);
      const asked = {
        ...question,
        title: sanitizeText(question.title),
        facts,
        askedAtMs: clock.nowMs(),
      };
      const id = open.issue(sourceOf(question.remoteAddress), asked);
      return `/auth/?confirm=${id}`;
    },
  };
}

/**
 * Sanitizes untrusted text: limits its length, and replaces invisible and bidirectional control
 * characters.
 */
export function sanitizeText(text: string): string {
  const cut = text.length > MAX_SHOWN ? `${text.slice(0, MAX_SHOWN)}…` : text;
  return cut.replace(/[\p{C}\p{Zl}\p{Zp}]/gu, "\ufffd");
}

/** Returns a prompt if this user may answer it. Throws `notFound` or `permissionDenied`. */
export function getPrompt({ open }: Confirmations, id: string, identity: string): OpenQuestion {
  const question = open.find(id);
  if (question === undefined) {
    const message =
      "This login confirmation request was already answered or is over 10 minutes old: run the command again";
    throw new CodedError("notFound", message);
  }
  if ((question.identity ?? identity) === identity) return question;
  throw new CodedError(
    "permissionDenied",
    `This request is for "${question.identity}", and you are "${identity}": sign out, or change ` +
      "the identity in the configuration of the program that started the login",
  );
}
