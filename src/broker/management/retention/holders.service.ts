import { Inject, Injectable } from '@nestjs/common';
import type { Holder, TopicPosition } from '../../../admin-api/index.js';
import { ENGINE, type Engine } from '../../../core/index.js';
import { DispatcherRegistry, type Dispatcher } from '../../dispatcher/index.js';
import type { TopicQueue } from '../../topic-queue/index.js';
import { DeadLettersService } from '../dead-letters/index.js';
import { TasksService } from '../tasks/index.js';

/** Finds everything that still needs a topic's messages. */
@Injectable()
export class HoldersService {
  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    @Inject(DispatcherRegistry) private readonly registry: DispatcherRegistry,
    @Inject(TasksService) private readonly tasks: TasksService,
    @Inject(DeadLettersService) private readonly deadLetters: DeadLettersService,
  ) {}

  /**
   * Includes stored checkpoints that no dispatcher uses. They may belong to another node, or to a dispatcher with a
   * typing error in its name or patterns, which must not cost any data.
   */
  async positions({ topic, firstOffset }: TopicQueue): Promise<readonly TopicPosition[]> {
    const dispatchers = (): readonly Dispatcher[] => this.registry.dispatchers.filter((each) => each.matches(topic));
    const seeks = (): [string, number | undefined][] =>
      dispatchers().map(({ name, currentRun }) => [name, currentRun?.directives.move?.offsets.get(topic)]);
    // A seek is recorded before the checkpoint moves. It may begin or finish while the checkpoints are read.
    const seeksBefore = seeks();
    const stored = new Map((await this.engine.checkpoints(topic)).map((each) => [each.dispatcher, each.nextOffset]));
    for (const [name, sought] of [...seeksBefore, ...seeks()])
      if (sought !== undefined) stored.set(name, Math.min(sought, stored.get(name) ?? sought));
    const defined = new Set(dispatchers().map(({ name }) => name));
    return [...new Set([...defined, ...stored.keys()])].sort().map((dispatcher) => ({
      dispatcher,
      nextOffset: Math.max(firstOffset, stored.get(dispatcher) ?? firstOffset),
      isDefined: defined.has(dispatcher),
    }));
  }

  /** Lowest offset first. Includes dispatchers that are at the end of the topic. */
  async holders(topicQueue: TopicQueue): Promise<readonly Holder[]> {
    await this.deadLetters.findVoids([topicQueue]);
    const dispatchers = (await this.positions(topicQueue)).map(({ dispatcher, nextOffset, isDefined }): Holder => ({
      kind: isDefined ? 'dispatcher' : 'checkpoint',
      name: dispatcher,
      offset: nextOffset,
    }));
    const { topic } = topicQueue;
    return [...dispatchers, ...this.tasks.holders(topic), ...this.deadLetters.holders(topic)].sort(
      (a, b) => a.offset - b.offset,
    );
  }
}
