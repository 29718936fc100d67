import { Column, Entity, PrimaryGeneratedColumn } from 'typeorm';

@Entity('orders')
export class Order {
  @PrimaryGeneratedColumn()
  id!: number;

  @Column('text')
  item!: string;

  @Column('text')
  email!: string;

  @Column('boolean', { default: false })
  isMailed!: boolean;

  @Column('boolean', { default: false })
  isPacked!: boolean;

  @Column('text', { nullable: true })
  invoice!: string | null;
}
