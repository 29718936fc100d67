import type { CommittedOffset } from '../../../kafka/group/index.js';

/** Ends the metadata of a commit while its claim is held. An older node reads a field that starts with `=` as empty. */
const SEPARATOR = ':=';

export interface HeldCommit {
  /** Without the suffix. */
  readonly commit: CommittedOffset;
  /** The id of the claim that made the commit, unless that claim was released. */
  readonly holder: string | undefined;
}

export function withHolder(commit: CommittedOffset, holder: string): CommittedOffset {
  return { ...commit, metadata: `${commit.metadata ?? ''}${SEPARATOR}${holder}` };
}

export function splitHolder(commit: CommittedOffset): HeldCommit {
  const [metadata, holder] = commit.metadata?.split(SEPARATOR) ?? [];
  return { commit: { ...commit, metadata }, holder };
}
