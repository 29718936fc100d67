import { ErrorCode, MmmqError } from '../../core/index.js';

type Ids = readonly (string | undefined)[];

/** The rows of `staged` that one pass is publishing to one topic. They may need several appends. */
export class StagedRows {
  /** By message id. */
  private readonly rowIds = new Map<string, string>();
  private hasFailed = false;

  /** @param assertCurrent throws if the ids of the rows may now belong to other messages */
  constructor(private readonly assertCurrent: () => void) {}

  add(id: string, rowId: string): void {
    if (!this.rowIds.has(id)) this.rowIds.set(id, rowId);
  }

  /**
   * Runs an append with the rows of its messages. After one has failed, later rows must not overtake its rows.
   * @throws {MmmqError} IO in that case
   */
  async append<T>(ids: Ids, append: (rowIds?: Ids) => Promise<T>): Promise<T> {
    const rowIds = ids.map((id) => (id === undefined ? undefined : this.rowIds.get(id)));
    if (rowIds.every((rowId) => rowId === undefined)) return append();
    if (this.hasFailed) throw new MmmqError(ErrorCode.IO, 'an earlier append to this topic has just failed; retry');
    try {
      this.assertCurrent();
      return await append(rowIds);
    } catch (error) {
      this.hasFailed = true;
      throw error;
    }
  }
}
