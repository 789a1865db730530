# Tells Idem who is signed in with Devise. See docs/gateway/callers.md.
# Add to config/routes.rb: get "/whoami", to: "whoami#show"
class WhoamiController < ActionController::Base
  def show
    id = current_user&.id
    id ? head(:no_content, x_account: id) : head(:unauthorized)
  end
end
