/* Values of the real libraries. None of them connects to a database. Each call has new classes, as a restart has. */
import { createRequire } from 'node:module';
import { Exclude } from 'class-transformer';

/** Jest loads the CommonJS builds much faster, and only when a case needs one. */
const require = createRequire(import.meta.url);

export const HASH = '$2b$10$secret';
export const ID = '65a1b2c3d4e5f60718293a4b';
const EMAIL = 'ada@example.com';
const AT = '2026-03-29T00:30:00.000Z';

/** An event with the values of one library. */
export interface Sample {
  readonly event: object;
  /** What a developer would list. */
  readonly classes: unknown[];
}

interface Library {
  sample(): Sample;
  /** What a handler reads. */
  read(event): unknown;
  readonly reads: unknown;
}

const posted = (value: unknown) => JSON.parse(JSON.stringify(value));

const mongoose = (name: string): Library => ({
  sample() {
    const library = new (require(name).Mongoose)({ autoCreate: false, autoIndex: false });
    const { Schema, Types } = library;
    const transform = (_document, { hash: _hash, ...json }) => json;
    const fields = { email: String, hash: String, at: Date, credit: 'Decimal128', pets: [{ name: String }] };
    const User = library.model('User', new Schema(fields, { toJSON: { transform } }));
    const pets = [{ _id: ID, name: 'Rex' }];
    const user = User.hydrate({ _id: ID, email: EMAIL, hash: HASH, at: AT, credit: '1.50', pets });
    return { event: { userId: user['_id'], user, pets: user.pets }, classes: [User, Types.ObjectId] };
  },
  read: ({ userId, user, pets }) => [
    [String(userId), user.id, String(user['_id']), pets[0].id],
    [user.email, user.at.toISOString(), Number(user.credit), user.pets[0].name],
    posted(user),
  ],
  reads: [
    [ID, ID, ID, ID],
    [EMAIL, AT, 1.5, 'Rex'],
    { _id: ID, email: EMAIL, at: AT, credit: { $numberDecimal: '1.50' }, pets: [{ _id: ID, name: 'Rex' }] },
  ],
});

export const LIBRARIES: Readonly<Record<string, Library>> = {
  'Mongoose 7': mongoose('mongoose-7'),
  'Mongoose 8': mongoose('mongoose-8'),
  'Mongoose 9': mongoose('mongoose'),
  Prisma: {
    sample() {
      const { Decimal } = require('@prisma/client/runtime/client');
      return { event: { price: new Decimal('19.99') }, classes: [Decimal] };
    },
    read: ({ price }) => [Number(price), `${price}`, posted(price)],
    reads: [19.99, '19.99', '19.99'],
  },
  Sequelize: {
    sample() {
      const { Sequelize, Model, DataTypes } = require('sequelize');
      const options = { sequelize: new Sequelize({ dialect: 'postgres', password: HASH }), timestamps: false };
      class User extends Model {
        toJSON(): object {
          return { ...super.toJSON(), hash: undefined };
        }
      }
      class Pet extends Model {}
      User.init({ email: DataTypes.TEXT, hash: DataTypes.TEXT }, options);
      User.hasMany(Pet.init({ name: DataTypes.TEXT }, options), { as: 'pets' });
      const row = { id: 7, email: EMAIL, hash: HASH };
      const owner = User.build({ ...row, pets: [{ id: 1, name: 'Rex' }] }, { include: ['pets'] });
      return { event: { user: User.build(row), owner }, classes: [User, Pet] };
    },
    read: ({ user, owner }) => [user.email, owner.pets[0].name, posted(user), posted(owner)],
    reads: [EMAIL, 'Rex', { id: 7, email: EMAIL }, { id: 7, email: EMAIL, pets: [{ id: 1, name: 'Rex' }] }],
  },
  MikroORM: {
    sample() {
      const { MikroORM, EntitySchema } = require('@mikro-orm/postgresql');
      class User {}
      class Pet {}
      const [id, text] = [{ type: 'number', primary: true }, { type: 'string' }];
      const pets = { kind: '1:m', entity: () => Pet, mappedBy: 'owner' };
      const entities = [
        new EntitySchema({ class: User, properties: { id, email: text, hash: { ...text, hidden: true }, pets } }),
        new EntitySchema({ class: Pet, properties: { id, name: text, owner: { kind: 'm:1', entity: () => User } } }),
      ];
      const { em } = new MikroORM({ entities, dbName: 'unused' });
      const user = em.fork().create(User, { id: 7, email: EMAIL, hash: HASH, pets: [{ id: 1, name: 'Rex' }] });
      // As after a query with `populate`.
      user.pets.populated();
      return { event: { user }, classes: [User, Pet] };
    },
    read: ({ user }) => [user.id, user.email, user.pets[0].name, Object.keys(posted(user))],
    reads: [7, EMAIL, 'Rex', ['id', 'email', 'pets']],
  },
  TypeORM: {
    sample() {
      const { BaseEntity } = require('typeorm/repository/BaseEntity.js');
      class Account extends BaseEntity {
        @Exclude({ toPlainOnly: true }) hash = HASH;
      }
      class User extends Account {
        email = EMAIL;
      }
      return { event: { user: new User() }, classes: [User] };
    },
    read: ({ user }) => [user.email, require('class-transformer').instanceToPlain(user)],
    reads: [EMAIL, { email: EMAIL }],
  },
  dayjs: {
    sample: () => ({ event: { at: require('dayjs')(AT) }, classes: [require('dayjs')] }),
    read: ({ at }) => [require('dayjs')(at).add(1, 'hour').toISOString(), new Date(at).toISOString(), posted(at)],
    reads: ['2026-03-29T01:30:00.000Z', AT, AT],
  },
  Luxon: {
    sample() {
      const { DateTime, Duration } = require('luxon');
      const event = { at: DateTime.fromISO(AT, { zone: 'Europe/Berlin' }), term: Duration.fromISO('P3D') };
      return { event, classes: [DateTime, Duration] };
    },
    read: ({ at, term }) => [String(at), new Date(at).toISOString(), String(term)],
    reads: ['2026-03-29T01:30:00.000+01:00', AT, 'P3D'],
  },
};
