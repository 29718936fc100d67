import { once } from 'node:events';
import { get } from 'node:http';
import { expect, it, jest } from '@jest/globals';
import { TopicsService } from '../../src/broker/management/index.js';
import { TopicQueueService } from '../../src/broker/topic-queue/index.js';
import { Gate } from '../support/gate.js';
import { listenerNode } from '../support/listener-node.js';
import { MemoryEngine } from '../support/memory-engine.js';

it('a search lets publishes through, and stops when its client disconnects', async () => {
  const engine = new MemoryEngine();
  engine.withTopic('big', Array(3000).fill(Buffer.from('{"content":1}')));
  const node = await listenerNode(engine);
  const [reading, resume] = [new Gate(), new Gate()];
  try {
    const queue = node.app.get(TopicQueueService).topicQueue('big');
    const read = queue.read.bind(queue);
    jest.spyOn(queue, 'read').mockImplementation(async (...args) => {
      reading.open();
      await resume.opened;
      return read(...args);
    });
    const search = jest.spyOn(node.app.get(TopicsService), 'messages');
    const connected = once(node.app.getHttpServer(), 'connection');
    const request = get(`${node.url}/admin/v1/topics/big/messages?content=absent`).on('error', () => undefined);
    const [socket] = await connected;
    await reading.opened;
    expect((await node.call('POST messages', { topic: 'big', content: 2 })).status).toBe(200);

    request.destroy();
    await new Promise((resolve) => socket.once('close', resolve));
    resume.open();
    expect(await search.mock.results[0]?.value).toEqual({ items: [], next: '1000' });
  } finally {
    resume.open();
    await node.close();
  }
});
