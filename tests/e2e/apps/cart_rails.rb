# A cart in Rails, whose forms and receipts wait at the tally. Each response that reads the session renews its cookie.
require "logger"
require "net/http"
require "rails"
require "action_controller/railtie"

class Cart < Rails::Application
  config.root = __dir__
  config.eager_load = false
  config.secret_key_base = "for tests"
  config.logger = Logger.new($stderr)
  config.hosts.clear
end
Cart.initialize!

Cart.routes.draw do
  root "carts#cart"
  %w[item added receipt login news].each { |name| get name, controller: :carts }
  %w[items orders exports].each { |name| post name, controller: :carts }
  get "/whoami", to: "whoami#show"
end

class CartsController < ActionController::Base
  protect_from_forgery with: :exception, except: :items

  # Sets no cookie, so a guest has no session until it adds the item.
  def item
    page "<form method=post action=/items><button>Add</button></form>"
  end

  def items
    visit_tally "add"
    session[:cart] ||= SecureRandom.uuid
    session[:items] = session[:items].to_i + 1
    redirect_to "/added"
  end

  def added
    page "<h1>#{session[:items]} in the cart</h1><p>#{session[:cart]}</p>"
  end

  def cart
    session[:items] = 2
    page %(<form method=post action="/orders?#{request.query_parameters.to_query}"><button>Order</button>) +
         %(<input type=hidden name=authenticity_token value="#{form_authenticity_token}"></form>)
  end

  def orders
    visit_tally "order"
    session[:items] = 0
    redirect_to "/receipt", notice: "Thank you"
  end

  def receipt
    visit_tally "receipt"
    page "<h1>#{flash[:notice]}: #{session[:items]} in the cart</h1>"
  end

  def exports
    send_data visit_tally("export", "len=2097152"), filename: "export.bin"
  end

  def login
    session[:user_id] = "alice"
    page "Welcome"
  end

  def news
    visit_tally "news"
    render json: { items: session[:items] }
  end

  private

  def page(text)
    render html: text.html_safe
  end

  def visit_tally(name, script = "")
    Net::HTTP.get(URI("#{ENV["TALLY"]}/#{name}?gate=#{name}&#{script}"))
  end
end

# EXAMPLE whoami/rails.rb

Rack::Handler::WEBrick.run(Cart, Host: "127.0.0.1", Port: ENV["PORT"])
