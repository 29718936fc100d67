import { type CanActivate, Controller, type ExecutionContext, Get, Injectable, Module } from '@nestjs/common';
import { APP_FILTER, APP_GUARD, Reflector } from '@nestjs/core';
import { SentryGlobalFilter, SentryModule } from '@sentry/nestjs/setup';

@Injectable()
class LoginGuard implements CanActivate {
  constructor(private readonly reflector: Reflector) {}

  canActivate(context: ExecutionContext): boolean {
    const isPublic = this.reflector.getAllAndOverride('isPublic', [context.getHandler(), context.getClass()]);
    return isPublic === true || context.getType() !== 'http';
  }
}

@Controller('orders')
class OrdersController {
  @Get()
  list(): number[] {
    return [];
  }
}

/** The application before it uses mmmq. */
@Module({
  imports: [SentryModule.forRoot()],
  controllers: [OrdersController],
  providers: [
    { provide: APP_FILTER, useClass: SentryGlobalFilter },
    { provide: APP_GUARD, useClass: LoginGuard },
  ],
})
export class HostModule {}
